package msglog

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"sheaf/internal/base/lazyregexp"
)

// A timePlace is the position of the time in a line.
type timePlace int

const (
	timeFirst timePlace = iota
	timeSecond
	timeLast
	timeAbsent
)

var layoutNames = [...]string{
	"time, topic and payload",
	"topic, time and payload",
	"topic, payload and time",
	"topic and payload",
}

// layoutRoles has the parts of a line in their order.
var layoutRoles = [...][]role{
	timeFirst:  {roleTime, roleTopic, rolePayload},
	timeSecond: {roleTopic, roleTime, rolePayload},
	timeLast:   {roleTopic, rolePayload, roleTime},
	timeAbsent: {roleTopic, rolePayload},
}

// linesFormat reads one message from each line, as mosquitto_sub -v and -F print them. Nothing
// names the fields, so their layout is inferred from the first lines.
type linesFormat struct {
	*text
	separator string
	time      timePlace
	hex       bool
}

// spacedTopic matches the rest of a topic with spaces, and the JSON object that shows its end.
var spacedTopic = lazyregexp.New(`^([^{\["]+) (\{".*\})$`)

// detectLines chooses the layout that fits the most lines. Among equals it prefers one with a
// time, and then the shortest topics.
func detectLines(t *text, lines []string) (best *linesFormat, likely bool) {
	lines = slices.DeleteFunc(slices.Clone(lines), isFiller)
	best = &linesFormat{text: t, separator: " ", time: timeAbsent}
	var bestFit fit
	for place := range timeAbsent + 1 {
		for _, separator := range " " + separators {
			if separator == ' ' && (place == timeSecond || place == timeLast) { // The payload may contain a time.
				continue
			}
			l := &linesFormat{text: t, separator: string(separator), time: place}
			// A few lines without a time must not turn the time of the others into a topic.
			f := l.fit(lines)
			keepsTime := best.time != timeAbsent && place == timeAbsent
			fitsMost := 2*f.lines > len(lines)
			tied := f.lines == bestFit.lines && place == best.time
			better := f.lines > bestFit.lines || (tied && f.topicBytes < bestFit.topicBytes)
			if fitsMost && !keepsTime && better {
				best = l
				bestFit = f
			}
		}
	}
	if best.separator != " " || best.time != timeAbsent {
		t.notes.add(fmt.Sprintf("the lines were read as %s, separated by %q", layoutNames[best.time], best.separator))
	}
	best.hex = areHex(bestFit.payloads)
	if best.hex {
		t.notes.add("the payloads were read as hexadecimal; if they are text, " + recordJSON)
	}
	return best, best.time != timeAbsent || 2*bestFit.paths > len(lines)
}

// readsFirst reports whether the first of the lines looks like a message in this layout, and not like a
// header or a row of measurements.
func (l *linesFormat) readsFirst(lines []string) bool {
	for _, line := range lines {
		if !isFiller(line) {
			_, topic, _, ok := l.split(line)
			isPath := strings.Contains(topic, "/") && parseColumn(topic).role == roleNone // "Date/Time" is a header.
			isSubject := strings.Contains(topic, ".") && l.separator == " "
			return ok && (l.time != timeAbsent || isPath || isSubject)
		}
	}
	return false
}

// noteColumns looks for CSV that lacks only its header, whose further columns become part of the payloads.
func (l *linesFormat) noteColumns(lines []string) {
	if l.separator == " " {
		return
	}
	var rows, wide int
	for _, line := range lines {
		_, _, payload, ok := l.split(line)
		if !ok || isFiller(line) {
			continue
		}
		rows++
		cells, err := splitLine(line, l.separator)
		if err == nil && len(cells) > len(layoutRoles[l.time]) && !json.Valid([]byte(payload)) {
			wide++
		}
	}
	if 2*wide > rows {
		l.notes.add("several cells of each line were read as its payload; " +
			"if they are columns, name them by their numbers, as in --fields time=1,topic=2,payload=4")
	}
}

// A fit counts the lines of a sample that suit a layout.
type fit struct {
	lines, paths, topicBytes int
	payloads                 []string
}

func (l *linesFormat) fit(lines []string) (f fit) {
	for _, line := range lines {
		_, topic, payload, ok := l.split(line)
		if !ok || (l.separator != " " && strings.ContainsAny(topic, `{"`)) {
			continue
		}
		f.lines++
		f.topicBytes += len(topic)
		f.payloads = append(f.payloads, payload)
		if strings.ContainsAny(strings.Trim(topic, "./"), "./") {
			f.paths++
		}
	}
	return f
}

func (l *linesFormat) split(line string) (at, topic, payload string, ok bool) {
	if l.time == timeFirst {
		if at, line, ok = cutTime(line, l.separator); !ok {
			return "", "", "", false
		}
	}
	topic, payload, ok = strings.Cut(line, l.separator)
	switch {
	case !ok && l.time == timeFirst && l.separator == " ": // An editor has trimmed the space before an empty payload.
		ok = strings.Contains(topic, "/")
	case ok && l.time == timeSecond:
		at, payload, ok = cutTime(payload, l.separator)
		ok = ok && isAbsolute(at)
	case ok && l.time == timeLast:
		i := strings.LastIndex(payload, l.separator)
		at = unquote(payload[i+1:])
		payload = payload[:max(i, 0)]
		ok = i >= 0 && isTime(at) && isAbsolute(at)
	}
	if l.separator != " " {
		topic = unquote(strings.TrimSpace(topic))
		payload = unquote(strings.TrimLeft(payload, " "))
	}
	// Only a time shows that a line with other bytes than UTF-8 is text in a code page, and not binary data.
	isText := (l.time != timeAbsent || utf8.ValidString(topic)) && !strings.ContainsFunc(topic, unicode.IsControl)
	return at, topic, payload, ok && topic != "" && isText
}

// cutTime cuts off the longest time at the start of a line. The time may contain the separator.
func cutTime(line, separator string) (at, rest string, ok bool) {
	const maxParts = 7
	for end, parts := 0, 0; parts < maxParts; parts++ {
		i := strings.Index(line[end:], separator)
		if i < 0 {
			break
		}
		end += i + 1
		if text := strings.Trim(line[:end-1], `[]": `); isTime(text) &&
			(!ok || !strings.Contains(line[len(at):end], "/")) {
			at = text
			rest = strings.TrimLeft(line[end:], " ")
			ok = true
		}
	}
	return at, rest, ok
}

func isTime(text string) bool {
	_, err := (&clock{notes: new(notes)}).parse(text, 0, false)
	return err == nil
}

// isAbsolute reports whether a time cannot be mistaken for a measurement.
func isAbsolute(at string) bool {
	n, err := parseNumber(at)
	return strings.Contains(at, ":") || (err == nil && n >= 1e9)
}

// unquote removes the quoting of a CSV cell, if the text is exactly one.
func unquote(text string) string {
	if strings.HasPrefix(text, `"`) {
		if cells, err := splitLine(text, "\n"); err == nil {
			return cells[0]
		}
	}
	return text
}

func (l *linesFormat) next() (*fields, error) {
	line, err := l.startRecord()
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(line, "{") && len(line) > 1 && jsonStart().MatchString(line) {
		return nil, errors.New("found JSON, but the log began with other text; remove what is not a message")
	}
	at, topic, payload, ok := l.split(line)
	if !ok || strings.Contains(payload, "\r") {
		return nil, fmt.Errorf("expected %s, separated by %q; for binary or multi-line payloads, %s",
			layoutNames[l.time], l.separator, recordHex)
	}
	if _, err := parseNumber(topic); err == nil && l.time != timeAbsent {
		return nil, fmt.Errorf(
			`found the number %.40q in place of the topic; add a header row such as "time,qos,topic,payload" to CSV, or %s`,
			topic, recordJSON)
	}
	if l.separator == " " && strings.Contains(payload, ` {"`) {
		if m := spacedTopic().FindStringSubmatch(payload); m != nil {
			l.notes.add("words before a JSON payload were read as part of the topic")
			topic = topic + " " + m[1]
			payload = m[2]
		}
	}
	if payload == "(null)" { // This is how mosquitto_sub -v prints an empty payload.
		payload = ""
	}
	f := &fields{spreadsheet: l.separator != " ", untimed: "if this is the output of mosquitto_sub -v, " + recordJSON}
	if f.spreadsheet {
		f.untimed = `add a header row that names the columns "time", "topic" and "payload"`
	}
	f.whole = line
	texts := [roles]string{roleTime: at, roleTopic: topic, rolePayload: payload}
	for _, r := range layoutRoles[l.time] {
		text := texts[r]
		if r == rolePayload && l.hex {
			r = roleHex
		}
		f.addPositional(l.names, r, text)
	}
	return f, nil
}
