package msglog

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"unicode"
)

// A bodyFormat reads lines that have a time and a payload, but no topic.
type bodyFormat struct{ *text }

// detectBodies returns nil unless most lines have a time, and then JSON or numbers. If the user has said that there are
// no topics, the payload can be any text.
func detectBodies(t *text, lines []string) *bodyFormat {
	const parts = 2
	if t.names.highestNumber() > parts {
		return nil
	}
	lines = slices.DeleteFunc(slices.Clone(lines), isFiller)
	fitting := 0
	for i, line := range lines {
		_, payload, ok := cutJSON(line)
		// The sample may end within a line.
		ok = ok && (json.Valid([]byte(payload)) || strings.HasPrefix(payload, `{"`))
		if t.names.denies(roleTopic) {
			_, _, ok = cutBody(line)
		}
		if ok || hasOnlyReadings(line) {
			fitting++
		} else if _, _, hasTime := cutBody(line); i == 0 && !hasTime {
			return nil // The lines may be a table below a title.
		}
	}
	if 2*fitting <= len(lines) {
		return nil
	}
	t.notes.add("the lines were read as time and payload")
	return &bodyFormat{t}
}

// cutJSON splits a line before a JSON object or array, if only a time precedes that.
func cutJSON(line string) (at, payload string, ok bool) {
	line = strings.TrimPrefix(line, "[")
	i := strings.IndexAny(line, "{[")
	if i < 0 {
		return "", "", false
	}
	before := strings.TrimSuffix(line[:i], `"`)
	at = strings.Trim(before, `]":- `+separators)
	// A topic such as "monitor" must not pass as a weekday.
	lastWord := at[strings.LastIndexAny(at, " "+separators)+1:]
	endsTime := strings.IndexFunc(lastWord, unicode.IsDigit) == 0 || lastWord == strings.ToUpper(lastWord)
	return at, unquote(line[len(before):]), endsTime && isTime(at)
}

// hasOnlyReadings reports whether a line has a time and then numbers, with spaces between them.
func hasOnlyReadings(line string) bool {
	at, rest, ok := cutTime(line, " ")
	isText := func(word string) bool { return !isNumber(word) }
	return ok && isTimeValue(at) && !slices.ContainsFunc(strings.Fields(rest), isText)
}

// cutBody splits a line after its time.
func cutBody(line string) (at, payload string, ok bool) {
	if at, payload, ok = cutJSON(line); ok {
		return at, payload, true
	}
	for _, separator := range " " + separators {
		if at, payload, ok = cutTime(line, string(separator)); ok {
			return at, unquote(payload), true
		}
	}
	return "", "", false
}

func (b *bodyFormat) next() (*fields, error) {
	line, err := b.startRecord()
	if err != nil {
		return nil, err
	}
	at, payload, ok := cutBody(line)
	if !ok {
		return nil, errors.New("expected a time and a payload; remove what is not a message")
	}
	f := &fields{whole: line}
	f.addPositional(b.names, roleTime, at)
	f.addPositional(b.names, rolePayload, payload)
	return f, nil
}
