package hold

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A Filter selects topics. It is written as in MQTT ("alarm/+/fire", "alarm/#"), or with dots as in
// NATS and AMQP ("alarm.*.fire", "alarm.>", "alarm.#"). A filter that contains a slash is of the
// first kind.
type Filter struct {
	separator byte
	levels    []string
}

// ParseFilters parses a list of filters. An error begins with the quoted text that is wrong.
//
// One text may list several filters, separated by commas, semicolons or spaces. A topic may contain
// those characters too, so the result has every valid reading. One too many only sends a message early.
func ParseFilters(texts []string) ([]Filter, error) {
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

func (f Filter) equal(other Filter) bool {
	return f.separator == other.separator && slices.Equal(f.levels, other.levels)
}

func parseFilter(text string) (Filter, error) {
	f, wildcards := Filter{separator: '.'}, "+#*>"
	if strings.Contains(text, "/") {
		f.separator, wildcards = '/', "+#"
	}
	if text == "" {
		return Filter{}, errors.New(`expected a topic or a filter, such as "alarm/#"`)
	}
	f.levels = strings.Split(text, string(f.separator))
	for i, level := range f.levels {
		switch {
		case !strings.ContainsAny(level, wildcards):
			if level == "*" || level == ">" {
				return Filter{}, errors.New(`a filter with slashes uses + for one level and # for the rest, as in "alarm/+/fire" and "alarm/#"`)
			}
		case len(level) > 1:
			return Filter{}, errors.New(`a wildcard must be a whole level, as in "alarm/#" or "alarm.>"`)
		case (level == "#" || level == ">") && i < len(f.levels)-1:
			return Filter{}, errors.New(level + " must be the last level")
		}
	}
	return f, nil
}

// Match reports whether the filter selects a topic.
func (f Filter) Match(topic []byte) bool {
	more := true
	for _, level := range f.levels {
		if level == "#" {
			return true // It includes the parent level (MQTT 5.0 section 4.7.1.2).
		}
		if !more {
			return false
		}
		var name []byte
		name, topic, more = bytes.Cut(topic, []byte{f.separator})
		if level == ">" {
			return true
		}
		if level != "+" && level != "*" && level != string(name) {
			return false
		}
	}
	return !more
}
