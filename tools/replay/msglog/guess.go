package msglog

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"sheaf/internal/base/lazyregexp"
)

// guessSample is how many records a guess examines at most.
const guessSample = 100

// A guess holds what the values of a log's first records show about its fields, whatever their names are.
type guess struct {
	// roles has the time and the date by their addresses, if the names of the fields do not show them.
	roles map[string]role
	isHex bool // isHex is set if the payloads are to be read as hexadecimal.
}

// apply gives a column its guessed role, in which it outranks every name.
func (g guess) apply(c column) column {
	if r, ok := g.roles[c.address]; ok {
		c.role = r
		c.rank = -1
	}
	return c
}

// guessFields reads the sample of a table or of JSON ahead of the format itself, and stores the guess in the text.
func guessFields(t *text, f format, timed bool) {
	sample := t.sample()
	probe := &text{in: buffered(bytes.NewReader(sample)), line: t.line, names: t.names}
	tb, isTable := f.(*table)
	switch _, isJSON := f.(*jsonFormat); {
	case isTable:
		ahead := *tb
		ahead.text = probe
		f = &ahead
	case isJSON:
		f = &jsonFormat{text: probe}
	default:
		return
	}

	var records []*fields
	for len(records) < guessSample {
		record, err := f.next()
		if err != nil { // The format itself will report an error, unless the end of the sample has caused it.
			break
		}
		records = append(records, record)
	}
	if isTable && len(sample) == SampleSize && len(records) > 0 { // The last row may be cut off.
		records = records[:len(records)-1]
	}

	if timed {
		guessTime(t, records)
	}
	guessHex(t, records, isTable)
	if isTable {
		tb.assignRoles()
	}
}

// guessTime finds the time unless a name shows it, and the date that belongs to a time of day.
func guessTime(t *text, records []*fields) {
	inMost := func(holds func(*fields) bool) bool {
		return 2*len(slices.DeleteFunc(slices.Clone(records), holds)) < len(records)
	}
	namedTime := func(f *fields) string {
		return strings.TrimSpace(cmp.Or(f.values[roleTime].text, f.values[roleDate].text))
	}
	hasDate := t.names.states(roleDate) ||
		inMost(func(f *fields) bool { return timeKindOf(f.values[roleDate].text) == dateOnly })
	all := timeCandidates(records, t.names)

	t.guess.roles = map[string]role{}
	take := func(c *candidate, r role) {
		if c == nil {
			return
		}
		t.guess.roles[c.address] = r
		if c.role != r {
			t.notes.add(fmt.Sprintf("the %s was recognised by its values in %.80q; to name another field, add %s",
				roleLabels[r], c.name, fieldsFlag(r)))
		}
	}

	var clock *candidate
	switch {
	case inMost(func(f *fields) bool { return timeKindOf(f.values[roleTime].text) == clockOnly }):
		clock = namedClock(records)
	case t.names.states(roleTime):
	case inMost(func(f *fields) bool { return isTime(namedTime(f)) && timeKindOf(namedTime(f)) != dateOnly }):
	case inMost(func(f *fields) bool { return midnight().MatchString(namedTime(f)) }):
		// Midnight is the true time of daily records, unless a time of day stands beside it.
		clock = all.first(clockOnly, nil)
		take(clock, roleTime)
	default:
		best := all.bestTime(hasDate)
		take(best, roleTime)
		if best != nil && best.kind == clockOnly {
			clock = best
		}
	}
	if clock != nil && !hasDate {
		take(all.dateOf(clock), roleDate)
	}
}

// guessHex looks for payloads in hexadecimal. A table has no other way to hold binary data. JSON has the key "hex"
// for that, and so its payloads stay text.
func guessHex(t *text, records []*fields, isTable bool) {
	var payloads []string
	var name string
	for _, f := range records {
		if f.has(roleEncoding) || f.has(roleLength) || f.payloadRole() != rolePayload {
			return
		}
		if v := f.values[rolePayload]; v.present {
			payloads = append(payloads, v.text)
			name = v.name
		}
	}
	switch {
	case t.names.states(roleEncoding), !areHex(payloads):
	case isTable:
		t.guess.isHex = true
	default:
		t.notes.add("the payloads look like hexadecimal, but were read as text; if they stand for bytes, add " +
			fieldsFlag(roleHex, name))
	}
}

var hexPayload = lazyregexp.New(`^([0-9a-fA-F]{2})*$`)

// areHex reports whether payloads seem to be written in hexadecimal.
func areHex(payloads []string) bool {
	const leastHex = 16 // Short runs of digits are more likely to be numbers.
	var size int
	var hasLetters bool
	for _, p := range payloads {
		if !hexPayload().MatchString(p) {
			return false
		}
		size += len(p)
		hasLetters = hasLetters || strings.ContainsFunc(p, unicode.IsLetter)
	}
	return hasLetters && size >= leastHex
}
