package msglog

import (
	"cmp"
	"slices"
	"strings"
)

// stepsPerReversal is how many steps between records a field in order takes for each one against that order, at least.
// Times go back at midnight, or where a log is sorted by its sensors. Random values go back at every second step.
const stepsPerReversal = 5

// A candidate is a field that has one kind of time in most records.
type candidate struct {
	column
	kind  timeKind
	depth int
	times []int64 // times has the field's values in the order of the records, in microseconds.
}

// add takes the field's next value.
func (c *candidate) add(text string) { c.times = append(c.times, timeOf(text)) }

func (c *candidate) distinct() int {
	return len(slices.Compact(slices.Sorted(slices.Values(c.times))))
}

func (c *candidate) varies() bool { return c.distinct() > 1 }

// isInOrder reports whether the records seem to be sorted by the field, in either direction.
func (c *candidate) isInOrder() bool {
	var rises, falls int
	for i := 1; i < len(c.times); i++ {
		switch {
		case c.times[i] > c.times[i-1]:
			rises++
		case c.times[i] < c.times[i-1]:
			falls++
		}
	}
	return stepsPerReversal*min(rises, falls) < len(c.times)
}

// namedClock returns the times of day in the field that has the name of the time.
func namedClock(records []*fields) *candidate {
	c := &candidate{kind: clockOnly}
	for _, f := range records {
		if v := f.values[roleTime]; timeKindOf(v.text) == clockOnly {
			c.column = v.column
			c.add(v.text)
		}
	}
	return c
}

// candidates lists fields from the most likely one on.
type candidates []*candidate

// timeCandidates returns the fields that may have the time or the date. Those in order come first, and among them those
// with the most distinct values, because a constant is more likely to describe the device or the export.
func timeCandidates(records []*fields, names Fields) (all candidates) {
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
			byKey[k] = &candidate{column: c, kind: k.kind, depth: depth}
			all = append(all, byKey[k])
		}
		byKey[k].add(text)
	}
	for _, f := range records {
		for _, m := range f.members {
			switch {
			case m.isNested:
			case f.isJSON && strings.HasPrefix(m.text, "{"):
				walkNested(m.name, m.text, func(path, text string) bool {
					add(names.nestedColumn(path), plainText(text), strings.Count(path, "."))
					return true
				})
			case f.isOnlyPayload(m):
			case f.isJSON:
				add(m.column, plainText(m.text), 0)
			default:
				add(m.column, m.text, 0)
			}
		}
	}

	all = slices.DeleteFunc(all, func(c *candidate) bool {
		isIdentifier := c.kind == epochNumber && !c.advances()
		return 2*len(c.times) <= len(records) || isIdentifier
	})
	slices.SortStableFunc(all, func(a, b *candidate) int {
		return cmp.Or(b.merit()-a.merit(), a.depth-b.depth)
	})
	return all
}

// merit ranks the candidates of one kind.
func (c *candidate) merit() int {
	if c.advances() {
		return guessSample + c.distinct()
	}
	return c.distinct()
}

// advances reports whether the field behaves like the time of a sorted log.
func (c *candidate) advances() bool { return c.varies() && c.isInOrder() }

// isOnlyPayload reports whether a record with a topic would have no payload without the given member.
func (f *fields) isOnlyPayload(m value) bool {
	isAnother := func(v value) bool { return v.role.kind() == rolePayload && v.position != m.position }
	return m.role == rolePayload && f.has(roleTopic) && !slices.ContainsFunc(f.members, isAnother)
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

// first returns the most likely field of a kind that fits, or nil. If fits is nil, all do.
func (all candidates) first(kind timeKind, fits func(*candidate) bool) *candidate {
	for _, c := range all {
		if c.kind == kind && (fits == nil || fits(c)) {
			return c
		}
	}
	return nil
}

// bestTime returns the field that is most likely to have the time, or nil. hasDate says that a name shows the date.
func (all candidates) bestTime(hasDate bool) *candidate {
	// A large number may also be a counter, and a time of day without a date may be a duration.
	full, number := all.first(dateAndClock, nil), all.first(epochNumber, nil)
	order := []*candidate{full, number, all.first(clockOnly, (*candidate).isInOrder)}
	if hasDate || all.first(dateOnly, nil) != nil {
		order = []*candidate{full, all.first(clockOnly, nil), number}
	}

	if i := slices.IndexFunc(order, func(c *candidate) bool { return c != nil && c.varies() }); i >= 0 {
		return order[i]
	}
	return cmp.Or(order...)
}

// dateOf returns the field that has the date of a time of day, or nil.
func (all candidates) dateOf(clock *candidate) *candidate {
	return all.first(dateOnly, func(date *candidate) bool {
		// A date that jumps about while the clock advances belongs to something else, as does one inside a payload.
		return date.isNested == clock.isNested && (date.isInOrder() || !clock.advances())
	})
}
