package view

import (
	"cmp"
	"fmt"
	"slices"

	"sheaf/tools/sheaf/internal/base/display"
)

// OthersLabel names the row that sums n unlisted rows. If rest is true, their number is unknown.
func OthersLabel(n uint64, rest bool) string {
	if rest {
		return "(all others)"
	}
	return fmt.Sprintf("(%s more)", display.Number(n))
}

// A Portion is a named part of the traffic.
type Portion struct {
	Name, Detail string
	Count, In    uint64  // Count is in messages or packets, and In is their size without sheaf.
	Link         float64 // Link is their size with sheaf.
}

// Add adds the counters of o to s.
func (s *Portion) Add(o Portion) {
	s.Count += o.Count
	s.In += o.In
	s.Link += o.Link
}

// Top returns the first limit named portions, followed by the sum of the others.
func Top(all []Portion, limit int) (out []Portion) {
	var rest Portion
	more := uint64(0)
	uncounted := false
	for _, s := range all {
		if s.Name != "" && len(out) < limit {
			out = append(out, s)
			continue
		}
		more++
		uncounted = uncounted || s.Name == ""
		rest.Add(s)
	}
	rest.Name = OthersLabel(more, uncounted)
	if more > 0 {
		out = append(out, rest)
	}
	return out
}

// ranked returns a copy of rows sorted by one of SortKeys. Ties are broken by original bytes, then
// by count, then by position.
func ranked[T any](rows []T, key string, of func(*T) Portion) []T {
	portions := make([]Portion, len(rows))
	order := make([]int, len(rows))
	for i := range rows {
		portions[i] = of(&rows[i])
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		a := &portions[i]
		b := &portions[j]
		first := 0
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
