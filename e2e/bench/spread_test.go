//go:build linux

package bench

import (
	"fmt"
	"slices"
	"testing"

	"sheaf/e2e/internal/lab"
)

// A spread describes repeated measurements.
type spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// spreadOf returns the spread of one figure over at least one run.
func spreadOf[T any](runs []T, figure func(T) float64) spread {
	var v []float64
	for _, r := range runs {
		v = append(v, figure(r))
	}
	slices.Sort(v)
	return spread{(v[(len(v)-1)/2] + v[len(v)/2]) / 2, v[0], v[len(v)-1]}
}

func (s spread) String() string {
	if lab.Rounded(s.Min) == lab.Rounded(s.Max) {
		return lab.Rounded(s.Median)
	}
	return fmt.Sprintf("%s (%s to %s)", lab.Rounded(s.Median), lab.Rounded(s.Min), lab.Rounded(s.Max))
}

// groupBy groups values with equal keys, in the order of their first appearance.
func groupBy[T any](values []T, key func(T) string) (groups [][]T) {
	for _, v := range values {
		i := slices.IndexFunc(groups, func(g []T) bool { return key(g[0]) == key(v) })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], v)
	}
	return groups
}

func TestSpread(t *testing.T) {
	for want, runs := range map[string][]float64{
		"7.00": {7}, "2.00 (1.00 to 900)": {900, 1, 2}, "2.50 (1.00 to 9.00)": {9, 2, 3, 1},
	} {
		if got := spreadOf(runs, func(v float64) float64 { return v }).String(); got != want {
			t.Errorf("%v: got %q, want %q", runs, got, want)
		}
	}
}
