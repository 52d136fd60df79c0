package firewall

import (
	"slices"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// A quoted string is one word, and keeps its quotes so that it cannot be taken for a keyword.
var (
	nftWord      = lazyregexp.New(`"[^"]*"|[{},()]|[^\s;{},()]+`)
	iptablesWord = lazyregexp.New(`"(\\.|[^"\\])*"|\S+`)
)

// words holds the part of a line that has not been parsed yet.
type words []string

// peek returns the next word, or "" at the end.
func (w *words) peek() string {
	if len(*w) == 0 {
		return ""
	}
	return (*w)[0]
}

// next removes and returns the next word, or "" at the end.
func (w *words) next() string {
	word := w.peek()
	*w = (*w)[min(1, len(*w)):]
	return word
}

// skip removes the next word if it is one of some keywords, and reports whether it was.
func (w *words) skip(keywords ...string) bool {
	found := slices.Contains(keywords, w.peek())
	if found {
		w.next()
	}
	return found
}

// until removes the words up to and including a closing one, and returns those before it.
func (w *words) until(closing string) words {
	end := slices.Index(*w, closing)
	if end < 0 {
		end = len(*w)
	}
	before := (*w)[:end]
	*w = (*w)[end:]
	w.next()
	return before
}

// after returns the word that follows a keyword, or "".
func (w words) after(keyword string) string {
	w.until(keyword)
	return w.peek()
}

func unquote(word string) string { return strings.Trim(word, `"`) }
