// Package topicfilter parses the filters of the key urgent, and matches them against topics as each protocol's brokers
// would. It has no goroutine, clock or I/O, and matching does not allocate.
package topicfilter

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A Filter selects topics. It is written as in MQTT ("alarm/+/fire", "alarm/#"), or with dots as in
// NATS and AMQP ("alarm.*.fire", "alarm.>", "#.fire"), which may follow a path as in STOMP
// ("/topic/alarm.>"), or as a pattern of Redis ("alarm:*").
type Filter struct {
	text string
	// isGlob is set if a "*" is only a part of a level. Otherwise a topic consists of the prefix and the levels.
	isGlob    bool
	prefix    string
	separator byte
	levels    []string
}

// Parse parses a list of filters. An error begins with the quoted text that is wrong.
//
// One text may list several filters, separated by commas, semicolons or spaces. A topic may contain
// those characters too, so the result has every valid reading. One too many only sends a message early.
func Parse(texts []string) ([]Filter, error) {
	var filters []Filter
	for _, text := range texts {
		whole, err := parseFilter(text)
		listed, listErr := parseList(text)
		if err != nil && len(listed) == 0 {
			return nil, fmt.Errorf("%q: %w", text, cmp.Or(listErr, err))
		}
		if err == nil && !slices.ContainsFunc(listed, whole.equal) {
			filters = append(filters, whole)
		}
		filters = append(filters, listed...)
	}
	return filters, nil
}

// parseList reads a text as a list of filters. It returns none if one of them is wrong.
func parseList(text string) ([]Filter, error) {
	var filters []Filter
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ';' }) {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		f, err := parseFilter(item)
		words := parseWords(item)
		if err != nil && words == nil {
			return nil, err
		}
		if err == nil {
			filters = append(filters, f)
		}
		filters = append(filters, words...)
	}
	return filters, nil
}

// parseWords reads a text as several filters with spaces between them, or returns nil. A wildcard
// that stands alone, as in "alarm/ #", is taken for a mistake, because it would select every topic.
func parseWords(text string) []Filter {
	words := strings.Fields(text)
	if len(words) < 2 {
		return nil
	}
	filters := make([]Filter, len(words))
	for i, word := range words {
		f, err := parseFilter(word)
		if err != nil || strings.Trim(word, "+#*>") == "" {
			return nil
		}
		filters[i] = f
	}
	return filters
}

func (f Filter) equal(other Filter) bool { return f.text == other.text }

func parseFilter(text string) (Filter, error) {
	if text == "" {
		return Filter{}, errors.New(`expected a topic or a filter, such as "alarm/#"`)
	}
	at := strings.LastIndexByte(text, '/') + 1
	prefix := text[:at]
	name := text[at:]
	if prefix == "" {
		return parseDotted(prefix, name)
	}
	// Brokers for STOMP put wildcards with dots after a path. Without a dot or a leading slash, "alarm/*" is a mistake.
	hasDottedWildcard := strings.Contains(name, ".") && strings.ContainsAny(name, "#*>")
	selectsAllOfAPath := prefix[0] == '/' && (name == "*" || name == ">")
	if (hasDottedWildcard || selectsAllOfAPath) && !strings.ContainsAny(prefix, "+#*>") {
		if f, err := parseDotted(prefix, name); err == nil {
			return f, nil
		}
	}
	return parseSlashed(text)
}

func parseSlashed(text string) (Filter, error) {
	f := Filter{text: text, separator: '/', levels: strings.Split(text, "/")}
	for i, level := range f.levels {
		switch {
		case level == "*", level == ">":
			return Filter{}, errors.New(
				`a filter with slashes uses + for one level and # for the rest, as in "alarm/+/fire" and "alarm/#"`)
		case len(level) > 1 && strings.ContainsAny(level, "+#"):
			return Filter{}, errPartOfALevel
		case level == "#" && i < len(f.levels)-1:
			return Filter{}, errors.New("# must be the last level")
		}
	}
	return f, nil
}

var errPartOfALevel = errors.New(`a wildcard must be a whole level, as in "alarm/#" or "alarm.>"`)

func parseDotted(prefix, name string) (Filter, error) {
	f := Filter{text: prefix + name, prefix: prefix, separator: '.', levels: strings.Split(name, ".")}
	for i, level := range f.levels {
		switch {
		case level == ">" && i < len(f.levels)-1:
			return Filter{}, errors.New("> must be the last level")
		case len(level) == 1, !strings.ContainsAny(level, "+#*>"):
		case strings.ContainsAny(name, "+#>,; \t"): // A pattern has no other wildcards, and is no list.
			return Filter{}, errPartOfALevel
		default:
			f.isGlob = true
		}
	}
	return f, nil
}

// Match reports whether the filter selects a topic.
func (f *Filter) Match(topic []byte) bool {
	if f.isGlob {
		return matchGlob(f.text, topic)
	}
	n := len(f.prefix)
	return len(topic) >= n && string(topic[:n]) == f.prefix && f.matchLevels(topic[n:])
}

// parent returns the filter without its last level, if that level is ">" and follows another.
func (f *Filter) parent() (parent Filter, ok bool) {
	last := len(f.levels) - 1
	if last < 1 || f.levels[last] != ">" {
		return Filter{}, false
	}
	parent = *f
	parent.text = strings.TrimSuffix(f.text, ".>")
	parent.levels = f.levels[:last]
	return parent, true
}

// matchLevels compares level by level. A "#" first takes no level, which includes the parent (MQTT 5.0 section
// 4.7.1.2), and takes one more after each mismatch. An offset beyond the topic's length means that no level is left.
func (f *Filter) matchLevels(topic []byte) bool {
	levelAt := func(at int) []byte {
		name, _, _ := bytes.Cut(topic[at:], []byte{f.separator})
		return name
	}
	const none = -1
	retryLevel := none
	retryAt := 0
	for i, at := 0, 0; ; {
		hasLevel := i < len(f.levels)
		hasName := at <= len(topic)
		switch {
		case !hasLevel && !hasName, hasLevel && hasName && f.levels[i] == ">":
			return true
		case hasLevel && f.levels[i] == "#":
			i++
			retryLevel = i
			retryAt = at
		case hasLevel && hasName && matchLevel(f.levels[i], levelAt(at)):
			i++
			at += len(levelAt(at)) + 1
		case retryLevel == none, retryAt > len(topic):
			return false
		default:
			retryAt += len(levelAt(retryAt)) + 1
			i = retryLevel
			at = retryAt
		}
	}
}

func matchLevel(level string, name []byte) bool {
	return level == "+" || level == "*" || level == string(name)
}

// matchGlob reports whether a topic fits a pattern in which "*" stands for any bytes, and "?" for one.
func matchGlob(pattern string, topic []byte) bool {
	const none = -1
	retryPattern := none
	retryAt := 0
	for i, at := 0, 0; i < len(pattern) || at < len(topic); {
		switch {
		case i < len(pattern) && pattern[i] == '*':
			i++
			retryPattern = i
			retryAt = at
		case i < len(pattern) && at < len(topic) && (pattern[i] == '?' || pattern[i] == topic[at]):
			i++
			at++
		case retryPattern == none, retryAt == len(topic):
			return false
		default:
			retryAt++
			i = retryPattern
			at = retryAt
		}
	}
	return true
}
