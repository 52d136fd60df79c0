package hold

import (
	"bytes"
	"errors"
	"fmt"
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
func ParseFilters(texts []string) ([]Filter, error) {
	filters := make([]Filter, len(texts))
	for i, text := range texts {
		var err error
		if filters[i], err = parseFilter(text); err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
	}
	return filters, nil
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
