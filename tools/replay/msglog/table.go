package msglog

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// separators lists the characters that may stand between the cells of a row.
const separators = "\t;|,"

const (
	maxColumns = 1024
	// maxTitleRows bounds the lines above a header.
	maxTitleRows = 20
)

var errTooManyColumns = fmt.Errorf("more than %d columns", maxColumns)

// A table is CSV with a header row. It does not use encoding/csv, because that neither bounds a
// row nor reads an unquoted JSON payload, which is what mosquitto_sub -F writes.
type table struct {
	*text
	separator  string
	headerLine int
	header     string
	columns    []column
	needed     int // needed is the number of cells up to the last one that has a role.
}

// A tableHeader is a line that may name the columns of a table.
type tableHeader struct {
	*table
	names []string
	found fields // found has the roles of the names.
}

// headers returns each way to read one of the first lines as a header.
func headers(t *text, lines []string) (all []*tableHeader) {
	for i, line := range lines[:min(len(lines), maxTitleRows+1)] {
		for _, separator := range separators {
			names, err := splitRow(line, string(separator), -1, func() (string, error) { return "", io.EOF })
			if err != nil || len(names) < 2 || strings.Contains(line, `":`) { // That would be a JSON payload.
				continue
			}
			h := &tableHeader{
				table: &table{text: t, separator: string(separator), headerLine: i + 1, header: line},
				names: names,
			}
			for _, name := range names {
				c := t.names.column(strings.TrimSpace(name))
				h.columns = append(h.columns, c)
				if c.role != roleNone {
					h.found.set(c, name)
					h.needed = len(h.columns)
				}
			}
			all = append(all, h)
		}
	}
	return all
}

// wideHeader returns an error if one of a sample's first lines would be a header, but has too many columns. Such a line
// can also be a message with a long payload, so the error only explains why no format has fitted.
func wideHeader(sample []byte) error {
	lines := strings.SplitN(string(sample), "\n", maxTitleRows+2)
	for i, line := range lines[:min(len(lines), maxTitleRows+1)] {
		for _, separator := range separators {
			_, err := splitRow(line, string(separator), -1, func() (string, error) { return "", io.EOF })
			first, _, _ := strings.Cut(line, string(separator))
			beginsMessage := strings.ContainsAny(first, "0123456789/{[")
			if err == errTooManyColumns && !beginsMessage {
				return fmt.Errorf("line %d: this looks like CSV with %w; remove those that are not part of the messages",
					i+1, err)
			}
		}
	}
	return nil
}

var errOldMQTTX = errors.New(
	"this looks like the CSV of an older MQTTX, with one row for each connection; export JSON instead")

// detectTable looks for a header row with the fields that the user has named, or else with a topic and a payload.
// Without one, the error describes a row that came close.
func detectTable(t *text, lines []string) (*table, error) {
	var closest error
	for _, h := range headers(t, lines) {
		hasKnownColumn := h.found.hasTime() || h.found.has(roleTopic) || h.found.hasPayload()
		switch {
		case t.names.needHeader():
			if t.names.missing(h.found.has) == roleNone {
				return h.table, nil
			}
		case h.found.has(roleTopic) && (h.found.hasPayload() || t.names.denies(rolePayload)):
			return h.table, nil
		case closest != nil, isFiller(h.header):
		case slices.Contains(h.names, "messages") && slices.Contains(h.names, "clientId"):
			closest = errOldMQTTX
		case h.headerLine == 1 && hasKnownColumn && !strings.Contains(h.names[0], "/"):
			closest = missingColumn(h.header, h.names)
		}
	}
	return nil, closest
}

// missingField returns the error for a text in which no header has all fields that the user has named.
func missingField(t *text, lines []string) error {
	closest := new(tableHeader)
	for _, h := range headers(t, lines) {
		isFirst := h.headerLine == 1
		if (isFirst || h.needed > 0) && len(h.names) > len(closest.names) {
			closest = h
		}
	}
	return t.names.missingError(t.names.missing(closest.found.has), closest.names)
}

// tableWithoutTopic is the last resort of detect for CSV, which would otherwise be refused with the given error. It
// takes the widest header that has a time or a payload, and no topic.
func tableWithoutTopic(t *text, lines []string, refusal error) (f format, likely bool, err error) {
	var widest *table
	for _, h := range headers(t, lines) {
		fits := (h.found.hasTime() || h.found.hasPayload()) && !isFiller(h.header)
		switch {
		case h.found.has(roleTopic), refusal == errOldMQTTX:
			return nil, true, refusal
		case fits && (widest == nil || len(h.columns) > len(widest.columns)):
			widest = h.table
		}
	}
	if widest == nil {
		return nil, true, refusal
	}
	return widest, true, nil
}

// explainTable returns an error if the lines are a table, although detectTable has found no header.
// They count as one if most of them have the same number of cells.
func explainTable(lines []string) error {
	lines = slices.DeleteFunc(slices.Clone(lines), isFiller)
	for _, separator := range separators {
		rows := make(map[int][][]string) // The key is the number of cells.
		for _, line := range lines {
			cells, err := splitRow(line, string(separator), -1, func() (string, error) { return "", io.EOF })
			if err != nil || len(cells) < 2 || !utf8.ValidString(line) || strings.Contains(cells[0], `{"`) {
				continue
			}
			n := len(cells)
			rows[n] = append(rows[n], cells)
			if len(rows[n]) > max(1, len(lines)/2) {
				return missingColumn(strings.Join(rows[n][0], string(separator)), rows[n][0])
			}
		}
	}
	return nil
}

// missingColumn returns the error for a header that lacks the topic or the payload.
func missingColumn(header string, names []string) error {
	const problem = "this looks like CSV, but its header %.80q has no %s column; %s"
	if slices.ContainsFunc(names, func(name string) bool { return parseColumn(name).role == roleTopic }) {
		return fmt.Errorf(problem, header, "payload",
			"name it with --fields payload=NAME, or add --fields payload= to use each whole row")
	}
	return fmt.Errorf(problem, header, "topic", "name the columns as in --fields time=NAME,topic=NAME,payload=NAME")
}

func (tb *table) next() (*fields, error) {
	for {
		line, err := tb.startRecord()
		if err != nil {
			return nil, err
		}
		if tb.start < tb.headerLine && !strings.HasPrefix(line, "sep=") {
			tb.notes.add(fmt.Sprintf("the lines above the header in line %d were skipped", tb.headerLine))
		}
		if tb.start <= tb.headerLine || line == tb.header || strings.Trim(line, tb.separator+`" `) == "" {
			continue
		}
		rest := -1
		if last := len(tb.columns) - 1; tb.columns[last].role == rolePayload {
			rest = last
		}
		cells, err := splitRow(line, tb.separator, rest, tb.readLine)
		if err != nil {
			return nil, err
		}
		if n := len(tb.columns); len(cells) < tb.needed ||
			(len(cells) > n && strings.TrimSpace(strings.Join(cells[n:], "")) != "") {
			return nil, fmt.Errorf(
				"the header has %d columns, but this row has %d; remove rows that are not messages, and quote cells that contain %q",
				n, len(cells), tb.separator)
		}
		f := &fields{spreadsheet: true, untimed: "name the column that has the time with --fields time=NAME"}
		for i, c := range tb.columns {
			var cell string
			if i < len(cells) {
				cell = cells[i]
			}
			if c.role == roleTopic {
				cell = strings.TrimSpace(cell)
			}
			f.add(c, cell)
		}
		if tb.needsWhole(f) {
			f.whole = strings.Join(cells, tb.separator)
		}
		return f, nil
	}
}

// splitRow splits a row as in RFC 4180, and calls more while a quoted cell continues. The cell with
// the index rest extends to the end of the line unless it is quoted.
func splitRow(line, separator string, rest int, more func() (string, error)) (cells []string, err error) {
	size := len(line)
	for found := true; found; {
		if len(cells) == maxColumns {
			return nil, errTooManyColumns
		}
		if len(cells) > 0 {
			line = strings.TrimLeft(line, " ")
		}
		var quoted bool
		line, quoted = strings.CutPrefix(line, `"`)
		if !quoted {
			var cell string
			if cell, after, ok := strings.Cut(line, separator); ok && len(cells) == rest && after != "" {
				return append(cells, cell+separator+after), nil
			}
			cell, line, found = strings.Cut(line, separator)
			cells = append(cells, cell)
			continue
		}
		var cell strings.Builder
		for {
			part, after, closed := strings.Cut(line, `"`)
			cell.WriteString(part)
			if !closed {
				line, err = more()
				if err == io.EOF {
					return nil, errors.New("a quote is never closed; the file may be cut off")
				}
				if err != nil {
					return nil, err
				}
				size += len(line) + 1
				if size > maxRecord {
					return nil, errTooLong
				}
				cell.WriteByte('\n')
				continue
			}
			line, quoted = strings.CutPrefix(after, `"`)
			if !quoted {
				break
			}
			cell.WriteByte('"')
		}
		var junk string
		junk, line, found = strings.Cut(line, separator)
		if strings.TrimSpace(junk) != "" {
			return nil, fmt.Errorf("found %.40q after a closing quote; write a quote inside a cell as two quotes", junk)
		}
		cells = append(cells, cell.String())
	}
	return cells, nil
}
