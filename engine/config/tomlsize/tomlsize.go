// Package tomlsize refuses a TOML document that would take too much memory to parse. The parser needs about 350 bytes
// for an item of a list, which may be two bytes of text, and it has no limit of its own.
package tomlsize

import (
	"bytes"
	"fmt"
)

// These are the limits on items. An item is an element of a list or of an inline table, or a further part of a dotted
// key. The header of a table counts as one for each opening bracket.
const (
	MaxInValue = 1_000_000
	maxInFile  = 4_000_000
)

// Check returns an error that names a line if a document has too many items. It leaves the syntax to the parser.
func Check(text []byte) error {
	var depth, inValue, inFile int
	start := 0 // start is the offset of the line in which the current key begins.
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '#':
			comment, _, _ := bytes.Cut(text[i:], []byte("\n"))
			i += len(comment) - 1
		case '"', '\'':
			i += stringLength(text[i:]) - 1
		case '\n':
			if depth <= 0 {
				start = i + 1
				inValue = 0
			}
		case ']', '}':
			depth--
		case '[', '{':
			depth++
			fallthrough
		case ',', '.':
			inValue++
			inFile++
		}

		switch {
		case inValue > MaxInValue:
			return fmt.Errorf("line %d: this key has more than %d items", lineAt(text, start), MaxInValue)
		case inFile > maxInFile:
			return fmt.Errorf("line %d: the file has more than %d items in lists; move the peers to peers_dir",
				lineAt(text, start), maxInFile)
		}
	}
	return nil
}

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// stringLength returns the length of the string with which text begins, including its quotes.
func stringLength(text []byte) int {
	quote := text[0]
	delimiter := []byte{quote, quote, quote}
	if !bytes.HasPrefix(text, delimiter) {
		delimiter = delimiter[:1]
	}

	for i := len(delimiter); i < len(text); i++ {
		switch {
		case text[i] == '\\' && quote == '"':
			i++
		case bytes.HasPrefix(text[i:], delimiter):
			// The content of a multi-line string may end with quotes.
			return len(text) - len(bytes.TrimLeft(text[i:], string(quote)))
		}
	}
	return len(text)
}
