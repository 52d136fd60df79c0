package msglog

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A grid is a table that is recognised by its values, because it has no header or one with unknown names.
type grid struct {
	lines     []string
	separator string
	rows      [][]string // rows has the cells of each line, or nil for a line that is no row.
	width     int        // width is the number of cells in most rows.

	hasTime, hasDate bool // hasTime is set by a column with any kind of time, and hasDate by one with only dates.
	first            int  // first is the index of the first row of data.
	header           []string
	headerLine       int // headerLine counts from 1, and is 0 without a header.
}

// findGrid returns nil unless most of the lines have the same number of cells.
func findGrid(lines []string) *grid {
	filled := len(slices.DeleteFunc(slices.Clone(lines), isFiller))
	for _, separator := range separators {
		g := &grid{lines: lines, separator: string(separator), rows: make([][]string, len(lines))}
		widths := map[int]int{}
		for i, line := range lines {
			g.rows[i] = cellsOf(line, g.separator)
			// Only a time shows that a line with other bytes than UTF-8 is text in a code page, and not binary data.
			if n := len(g.rows[i]); n > 0 && (utf8.ValidString(line) || slices.ContainsFunc(g.rows[i], isTimeValue)) {
				widths[n]++
			}
		}
		for width, count := range widths {
			if count > max(1, filled/2) {
				g.width = width
				g.findHeader()
				return g
			}
		}
	}
	return nil
}

// cellsOf returns the cells of a line, or nil unless it has several. JSON at its end is one cell, even without quotes.
func cellsOf(line, separator string) []string {
	var last []string
	if i := strings.IndexAny(line, "{["); i > 0 && json.Valid([]byte(line[i:])) {
		if before, ok := strings.CutSuffix(strings.TrimRight(line[:i], " "), separator); ok {
			last = []string{line[i:]}
			line = before
		}
	}
	cells, err := splitLine(line, separator)
	cells = append(cells, last...)
	if err != nil || len(cells) < 2 || isFiller(line) || strings.Contains(cells[0], `{"`) {
		return nil
	}
	return cells
}

func isTimeValue(cell string) bool { return timeKindOf(cell) != noTime }

func isNumber(cell string) bool {
	_, err := parseNumber(strings.TrimSpace(cell))
	return err == nil
}

// column returns the first column in which most rows have a fitting cell, or else false.
func (g *grid) column(fits func(cell string) bool) (int, bool) {
	for c := range g.width {
		var rows, fitting int
		for _, row := range g.rows {
			if len(row) == g.width {
				rows++
				if fits(row[c]) {
					fitting++
				}
			}
		}
		if 2*fitting >= rows { // One of two rows may be the header.
			return c, true
		}
	}
	return 0, false
}

// findHeader finds the row in which a column of times, or else one of numbers, begins. The header is the row above.
func (g *grid) findHeader() {
	_, g.hasDate = g.column(func(cell string) bool { return timeKindOf(cell) == dateOnly })
	isData := isTimeValue
	anchor, found := g.column(isData)
	g.hasTime = found
	if !found {
		isData = isNumber
		anchor, found = g.column(isData)
	}
	if !found {
		return
	}

	var filled []int
	for i, row := range g.rows {
		if strings.TrimSpace(strings.Join(row, "")) != "" {
			filled = append(filled, i)
		}
	}
	hasData := func(i int) bool { return len(g.rows[i]) > anchor && isData(g.rows[i][anchor]) }
	for n, i := range filled {
		// A title may have the time of the export, but then the header follows.
		if !hasData(i) || (n+1 < len(filled) && !hasData(filled[n+1])) {
			continue
		}
		g.first = i
		used := len(g.rows[i])
		for used > 0 && strings.TrimSpace(g.rows[i][used-1]) == "" {
			used--
		}
		if n > 0 && len(g.rows[filled[n-1]]) >= used {
			g.header = g.rows[filled[n-1]]
			g.headerLine = filled[n-1] + 1
		}
		return
	}
}

// isData reports whether a line is known to be a row of data, even if a cell reads like a name. The grid may be nil.
func (g *grid) isData(line int) bool {
	return g != nil && g.hasTime && line > g.first && slices.ContainsFunc(g.rows[line-1], isTimeValue)
}

// checkColumns fails for a recorder's log without a header, unless the user has named its columns. Values cannot tell
// its payload from its QoS or its delay, and the whole row would be far larger than the message.
func (g *grid) checkColumns(names Fields) error {
	if g.header != nil || names.states(roleTopic) || names.states(rolePayload) {
		return nil
	}

	c, hasTopics := g.column(func(cell string) bool {
		return strings.Contains(cell, "/") && !isTimeValue(cell) && !json.Valid([]byte(cell))
	})
	if !hasTopics {
		return nil
	}
	return fmt.Errorf("this looks like CSV without a header, with topics in column %d; name the columns with "+
		"--fields topic=%[1]d,payload=NUMBER, or add --fields topic= if each whole row is a message", c+1)
}

// table returns the format that reads the grid.
func (g *grid) table(t *text) *table {
	if g.header != nil {
		return newTable(t, g.separator, g.lines[g.headerLine-1], g.headerLine, g.header)
	}

	numbers := make([]string, g.width)
	for i := range numbers {
		numbers[i] = strconv.Itoa(i + 1)
	}
	t.notes.add("the table has no header, so --fields names its columns by their numbers")
	return newTable(t, g.separator, "", g.first, numbers)
}

// suitsBetter reports whether the lines are rather a table than messages in the given layout.
func (g *grid) suitsBetter(l *linesFormat, timed bool) bool {
	line := g.lines[g.first]
	at, topic, _, _ := l.split(line)
	parts := len(layoutRoles[l.time])
	isRead := l.readsFirst(g.lines)

	// The numbers of --fields mean the parts of a line, as long as those can be meant.
	hasMoreCells := g.width > parts && !strings.Contains(at, g.separator)
	numbersCell := l.names.number(roleTime) > 0 || l.names.number(rolePayload) > 0
	switch highest := l.names.highestNumber(); {
	case highest > parts, l.names.number(roleDate) > 0, hasMoreCells && numbersCell && l.separator == g.separator:
		return true
	case highest > 0 && timed && !isRead, l.names.denies(roleTopic) && !timed && g.header != nil && !isRead:
		return true
	case !g.hasTime:
		return false
	}

	hasFalseTopic := isTimeValue(topic) || (l.time != timeAbsent && isNumber(topic))
	missesTime := l.time == timeAbsent && l.separator == g.separator
	// The date must have a cell of its own, and not be the payload or a part of it.
	missesDate := g.hasDate && timeKindOf(at) == clockOnly && !l.names.denies(roleDate) &&
		hasMoreCells && l.separator == g.separator
	if !timed {
		return hasFalseTopic || (g.header != nil && !isRead)
	}
	return hasFalseTopic || missesTime || missesDate || !isRead
}

// refusal returns the error for a grid in which no time was found.
func (g *grid) refusal() error {
	if g.header != nil {
		return missingColumn(g.lines[g.headerLine-1], g.header)
	}
	i := slices.IndexFunc(g.rows, func(row []string) bool { return len(row) == g.width })
	return missingColumn(g.lines[i], g.rows[i])
}
