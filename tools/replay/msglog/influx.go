package msglog

import (
	"errors"
	"slices"

	"sheaf/internal/base/lazyregexp"
)

// influxWord matches a key or the value of a tag, in which a backslash escapes the next character.
const influxWord = `(?:[^\s,=\\]|\\.)+`

// influxPoint matches a line of InfluxDB's line protocol. The groups are the tags and the time, which are both optional.
// A measurement with a slash would be the topic that mosquitto_sub -v prints.
var influxPoint = lazyregexp.New(
	`^\pL(?:[^\s,/\\]|\\.)*((?:,` + influxWord + `=` + influxWord + `)*) ` + influxWord + `=\S.*?(?: (\d{10,19}))?\s*$`)

// influxFormat reads InfluxDB's line protocol, which Telegraf writes. Each whole line is a payload.
type influxFormat struct{ *text }

// detectInflux returns nil unless most lines are points with tags or a time.
func detectInflux(t *text, lines []string) *influxFormat {
	lines = slices.DeleteFunc(slices.Clone(lines), isFiller)
	points := 0
	for _, line := range lines {
		if m := influxPoint().FindStringSubmatch(line); m != nil && m[1]+m[2] != "" {
			points++
		}
	}
	if 2*points <= len(lines) || t.names.highestNumber() > 0 { // Numbers name the parts of other lines.
		return nil
	}
	t.notes.add("the lines were read as InfluxDB's line protocol, with one point in each message; " +
		"a client that sends batches needs fewer bytes")
	return &influxFormat{t}
}

func (i *influxFormat) next() (*fields, error) {
	line, err := i.startRecord()
	if err != nil {
		return nil, err
	}
	m := influxPoint().FindStringSubmatch(line)
	if m == nil {
		return nil, errors.New("expected a point in InfluxDB's line protocol; remove what is not a message")
	}
	f := &fields{whole: line, untimed: "end each point of InfluxDB's line protocol with its timestamp"}
	f.set(column{role: roleTime}, m[2])
	f.set(column{name: "payload", role: rolePayload}, line)
	return f, nil
}
