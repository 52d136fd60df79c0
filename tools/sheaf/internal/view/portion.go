package view

import (
	"cmp"
	"fmt"
	"slices"

	"sheaf/tools/sheaf/internal/display"
)

// OthersLabel names the row of what is not listed: so many events, and perhaps those that
// nobody counted apart.
func OthersLabel(events uint64, rest bool) string {
	if rest {
		return "(all others)"
	}
	return fmt.Sprintf("(%s more)", display.Number(events))
}

// A Portion is a part of the traffic with a name.
type Portion struct {
	Name, Detail string
	Count, In    uint64  // messages or packets, and their bytes
	Link         float64 // bytes
}

func (s *Portion) Add(o Portion) { s.Count, s.In, s.Link = s.Count+o.Count, s.In+o.In, s.Link+o.Link }

// Top returns the first limit portions that have a name, and the others in one.
func Top(all []Portion, limit int) (out []Portion) {
	var rest Portion
	more, untold := uint64(0), false
	for _, s := range all {
		if s.Name != "" && len(out) < limit {
			out = append(out, s)
			continue
		}
		more, untold = more+1, untold || s.Name == ""
		rest.Add(s)
	}
	if rest.Name = OthersLabel(more, untold); more > 0 {
		out = append(out, rest)
	}
	return out
}

// ranked returns a copy of rows in the order of one of sortKeys: most first, and where that does not
// tell them apart by bytes in, by count, and as they were.
func ranked[T any](rows []T, key string, of func(*T) Portion) []T {
	portions, order := make([]Portion, len(rows)), make([]int, len(rows))
	for i := range rows {
		portions[i], order[i] = of(&rows[i]), i
	}
	slices.SortFunc(order, func(i, j int) int {
		a, b, first := &portions[i], &portions[j], 0
		switch key {
		case "link":
			first = cmp.Compare(b.Link, a.Link)
		case "saved":
			first = cmp.Compare(float64(b.In)-b.Link, float64(a.In)-a.Link)
		case "messages":
			first = cmp.Compare(b.Count, a.Count)
		case "name":
			first = cmp.Compare(a.Name, b.Name)
		}
		return cmp.Or(first, cmp.Compare(b.In, a.In), cmp.Compare(b.Count, a.Count), i-j)
	})
	out := make([]T, len(rows))
	for i, at := range order {
		out[i] = rows[at]
	}
	return out
}
