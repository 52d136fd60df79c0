package msglog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// separators lists the characters that may stand between the cells of a row.
const separators = "\t;|,"

const (
	maxColumns = 1024
	// maxTitleRows bounds the lines above a header.
	maxTitleRows = 20
)

var errTooManyColumns = fmt.Errorf("more than %d columns", maxColumns)

// A table is CSV. It does not use encoding/csv, because that neither bounds a
// row nor reads an unquoted JSON payload, which is what mosquitto_sub -F writes.
type table struct {
	*text
	separator  string
	header     string // header is empty if the table has none, and the rows then begin after headerLine.
	headerLine int
	titles     []string // titles has the cells of the header, or else the numbers of the columns.
	columns    []column
	needed     int    // needed is the number of cells up to the last one that has a role.
	untimed    string // untimed is the advice for a row without a time.
}

func newTable(t *text, separator, header string, headerLine int, titles []string) *table {
	tb := &table{text: t, separator: separator, header: header, headerLine: headerLine}
	for _, title := range titles {
		tb.titles = append(tb.titles, strings.TrimSpace(title))
	}
	tb.untimed = "name the column that has the time with --fields time=NAME" + codePageAdvice(titles)
	tb.assignRoles()
	return tb
}

// assignRoles finds the role of each column from its title, its number and the guess.
func (tb *table) assignRoles() {
	tb.columns = nil
	tb.needed = 0
	for i, title := range tb.titles {
		number := strconv.Itoa(i + 1)
		c := tb.names.column(title)
		if r := tb.names.roleOf(number); r != roleNone && !slices.Contains(tb.titles, number) {
			c.role = r
			c.rank = 0
		}
		c.name = cmp.Or(c.name, number)
		c.address = number
		c = tb.guess.apply(c)

		tb.columns = append(tb.columns, c)
		if c.role != roleNone {
			tb.needed = len(tb.columns)
		}
	}
}

// A tableHeader is a line that may name the columns of a table.
type tableHeader struct {
	text      string
	line      int
	separator string
	names     []string
	found     fields // found has the roles of the names.
}

func (h *tableHeader) table(t *text) *table { return newTable(t, h.separator, h.text, h.line, h.names) }

// headers returns each way to read one of the first lines as a header.
func headers(t *text, lines []string) (all []*tableHeader) {
	named := t.names.withoutNumbers() // A number fits any line.
	for i, line := range lines[:min(len(lines), maxTitleRows+1)] {
		for _, separator := range separators {
			names, err := splitLine(line, string(separator))
			if err != nil || len(names) < 2 || strings.Contains(line, `":`) { // That would be a JSON payload.
				continue
			}
			h := &tableHeader{text: line, line: i + 1, separator: string(separator), names: names}
			for _, name := range names {
				if c := named.column(strings.TrimSpace(name)); c.role != roleNone {
					h.found.set(c, name)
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
			_, err := splitLine(line, string(separator))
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
			if t.names.withoutNumbers().missing(h.found.has) == roleNone {
				return h.table(t), nil
			}
		case h.found.has(roleTopic) && (h.found.hasPayload() || t.names.states(rolePayload)):
			return h.table(t), nil
		case closest != nil, isFiller(h.text):
		case slices.Contains(h.names, "messages") && slices.Contains(h.names, "clientId"):
			closest = errOldMQTTX
		case h.line == 1 && hasKnownColumn && !strings.Contains(h.names[0], "/"):
			closest = missingColumn(h.text, h.names)
		}
	}
	return nil, closest
}

// missingField returns the error for a text in which no header has all fields that the user has named.
func missingField(t *text, lines []string) error {
	closest := new(tableHeader)
	g := findGrid(lines)
	for _, h := range headers(t, lines) {
		hasRole := slices.ContainsFunc(h.found.values[:], func(v value) bool { return v.present })
		isAboveRows := g != nil && h.line == g.headerLine
		if (h.line == 1 || hasRole || isAboveRows) && len(h.names) > len(closest.names) {
			closest = h
		}
	}
	return t.names.missingError(t.names.withoutNumbers().missing(closest.found.has), closest.names)
}

// tableWithoutTopic is the last resort of detect for CSV, which would otherwise be refused with the given error. It
// takes the widest header that has a time or a payload, and no topic. The grid may be nil.
func tableWithoutTopic(t *text, lines []string, g *grid, refusal error) (f format, likely bool, err error) {
	var widest *tableHeader
	for _, h := range headers(t, lines) {
		fits := (h.found.hasTime() || h.found.hasPayload()) && !isFiller(h.text)
		switch {
		case refusal == errOldMQTTX:
			return nil, true, refusal
		case g.isData(h.line):
		case h.found.has(roleTopic):
			return nil, true, missingColumn(h.text, h.names)
		case fits && (widest == nil || len(h.names) > len(widest.names)):
			widest = h
		}
	}
	switch {
	case widest != nil && (g == nil || len(widest.names) >= len(g.header)): // A narrower line is a title.
		return widest.table(t), true, nil
	case g != nil && refusal == nil, widest != nil:
		if err := g.checkColumns(t.names); err != nil {
			return nil, true, err
		}
		return g.table(t), true, nil
	}
	return nil, true, refusal
}

// missingColumn returns the error for a header that has a topic but no payload, or else no time.
func missingColumn(header string, names []string) error {
	if slices.ContainsFunc(names, func(name string) bool { return parseColumn(name).role == roleTopic }) {
		return fmt.Errorf("this looks like CSV, but its header %.80q has no payload column; "+
			"name it with --fields payload=NAME, or add --fields payload= to use each whole row%s",
			header, codePageAdvice(names))
	}
	return fmt.Errorf("this looks like CSV, but no column of %.80q has dates with times; name the time with "+
		"--fields time=NAME or by its number, or add --fields topic= and give the rows per second with --rate%s",
		header, codePageAdvice(names))
}

func (tb *table) next() (*fields, error) {
	for {
		line, err := tb.startRecord()
		if err != nil {
			return nil, err
		}
		switch {
		case tb.start > tb.headerLine, strings.HasPrefix(line, "sep="):
		case tb.header == "":
			tb.notes.add(fmt.Sprintf("the lines above line %d were skipped", tb.headerLine+1))
		case tb.start < tb.headerLine:
			tb.notes.add(fmt.Sprintf("the lines above the header in line %d were skipped", tb.headerLine))
		}
		if tb.start <= tb.headerLine || line == tb.header || strings.Trim(line, tb.separator+`" `) == "" {
			continue
		}
		rest := -1
		endsWithJSON := strings.HasSuffix(line, "}") || strings.HasSuffix(line, "]")
		if last := len(tb.columns) - 1; tb.columns[last].role == rolePayload || tb.header == "" || endsWithJSON {
			rest = last
		}
		cells, err := splitRow(line, tb.separator, rest, tb.readLine)
		if err != nil {
			return nil, err
		}
		if n := len(tb.columns); len(cells) < tb.needed ||
			(len(cells) > n && strings.TrimSpace(strings.Join(cells[n:], "")) != "") {
			return nil, fmt.Errorf(
				"the table has %d columns, but this row has %d; remove rows that are not messages, and quote cells that contain %q",
				n, len(cells), tb.separator)
		}
		f := &fields{spreadsheet: true, untimed: tb.untimed}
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

// splitLine splits a row that has only one line.
func splitLine(line, separator string) ([]string, error) {
	return splitRow(line, separator, -1, noMoreLines)
}

func noMoreLines() (string, error) { return "", io.EOF }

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
