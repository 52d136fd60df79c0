package cmd

import (
	"slices"
	"testing"
)

func TestTrimmer(t *testing.T) {
	for _, tt := range []struct {
		name        string
		live        int64
		allocations []int64
		want        []int // want lists the intervals that end with a trim.
	}{
		{"a burst", smallHeap, []int64{trimAllocation, 0, 0}, []int{1}},
		{"a small burst", smallHeap, []int64{trimAllocation - 1, 0, 0}, nil},
		{"a large heap", smallHeap + 1, []int64{trimAllocation, 0, 0}, nil},
		{"steady", 0, slices.Repeat([]int64{busyAllocation}, 9), []int{3, 7}},
		{"busy", 0, slices.Repeat([]int64{busyAllocation + 1}, 9), nil},
	} {
		var trim trimmer
		var total int64
		var got []int
		for i, n := range tt.allocations {
			total += n
			if trim.endInterval(total, tt.live) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got trims after the intervals %v, want %v", tt.name, got, tt.want)
		}
	}
}
