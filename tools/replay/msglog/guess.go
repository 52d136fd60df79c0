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

// A candidate is a field that has one kind of time in most records.
type candidate struct {
	column
	kind     timeKind
	depth    int
	records  int
	distinct map[string]bool
}

// timeCandidates returns the fields that may have the time or the date. Those with the most distinct values come
// first, because a constant is more likely to describe the device or the export.
func timeCandidates(records []*fields, names Fields) (all []*candidate) {
	type key struct {
		address string
		kind    timeKind
	}
	byKey := map[key]*candidate{}
	add := func(c column, text string, depth int) {
		k := key{c.address, timeKindOf(text)}
		if k.address == "" || !mayBeTime(c, k.kind, names) {
			return
		}
		if byKey[k] == nil {
			byKey[k] = &candidate{column: c, kind: k.kind, depth: depth, distinct: map[string]bool{}}
			all = append(all, byKey[k])
		}
		byKey[k].records++
		byKey[k].distinct[text] = true
	}
	for _, f := range records {
		for _, m := range f.members {
			if !f.isJSON {
				add(m.column, m.text, 0)
				continue
			}
			if m.isNested {
				continue
			}
			add(m.column, plainText(m.text), 0)
			walkNested(m.name, m.text, func(path, text string) bool {
				add(names.nestedColumn(path), plainText(text), strings.Count(path, "."))
				return true
			})
		}
	}

	all = slices.DeleteFunc(all, func(c *candidate) bool {
		isIdentifier := c.kind == epochNumber && len(c.distinct) == 1
		return 2*c.records <= len(records) || isIdentifier
	})
	slices.SortStableFunc(all, func(a, b *candidate) int {
		return cmp.Or(len(b.distinct)-len(a.distinct), a.depth-b.depth)
	})
	return all
}

// mayBeTime reports whether a value of the given kind may make its column the time or the date.
func mayBeTime(c column, kind timeKind, names Fields) bool {
	switch {
	case kind == noTime, c.role != roleNone && names.states(c.role):
		return false
	case c.role == rolePayload: // In several languages, "data" is the date.
		return kind != epochNumber && !strings.EqualFold(c.name, "payload")
	}
	return c.role == roleNone || c.role == roleTime || c.role == roleDate
}

// guessTime finds the time unless a name shows it, and the date that belongs to a time of day.
func guessTime(t *text, records []*fields) {
	inMost := func(holds func(*fields) bool) bool {
		return 2*len(slices.DeleteFunc(slices.Clone(records), holds)) < len(records)
	}
	hasClock := inMost(func(f *fields) bool { return timeKindOf(f.values[roleTime].text) == clockOnly })
	hasDate := t.names.states(roleDate) ||
		inMost(func(f *fields) bool { return timeKindOf(f.values[roleDate].text) == dateOnly })
	hasTime := t.names.states(roleTime) || inMost(func(f *fields) bool {
		text := strings.TrimSpace(cmp.Or(f.values[roleTime].text, f.values[roleDate].text))
		return isTime(text) && timeKindOf(text) != dateOnly
	})
	if hasTime && (hasDate || !hasClock) {
		return
	}

	candidates := timeCandidates(records, t.names)
	find := func(kind timeKind) *candidate {
		if i := slices.IndexFunc(candidates, func(c *candidate) bool { return c.kind == kind }); i >= 0 {
			return candidates[i]
		}
		return nil
	}
	t.guess.roles = map[string]role{}
	take := func(c *candidate, r role) {
		t.guess.roles[c.address] = r
		if c.role != r {
			t.notes.add(fmt.Sprintf("the %s was recognised by its values in %.80q; to name another field, add %s",
				roleLabels[r], c.name, fieldsFlag(r)))
		}
	}

	date := find(dateOnly)
	if !hasTime {
		// A large number may also be a counter, and a time of day without a date may be a duration.
		order := []*candidate{find(dateAndClock), find(epochNumber), find(clockOnly)}
		if hasDate || date != nil {
			order = []*candidate{find(dateAndClock), find(clockOnly), find(epochNumber)}
		}
		varies := func(c *candidate) bool { return c != nil && len(c.distinct) > 1 }
		best := cmp.Or(order...)
		if i := slices.IndexFunc(order, varies); i >= 0 {
			best = order[i]
		}
		if best == nil {
			return
		}
		take(best, roleTime)
		hasClock = best.kind == clockOnly
	}
	if hasClock && !hasDate && date != nil {
		take(date, roleDate)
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
