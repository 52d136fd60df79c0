//go:build linux

package simulate

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// signedRankChance returns how probable it is that chance alone makes differences lean as far to the positive side as
// these do, or further. It is the exact, one-sided Wilcoxon signed-rank test, which assumes no distribution, and which
// a few outliers cannot decide. Differences of zero do not count.
func signedRankChance(differences []float64) float64 {
	sorted := slices.DeleteFunc(slices.Clone(differences), func(d float64) bool { return d == 0 })
	slices.SortFunc(sorted, func(a, b float64) int { return cmp.Compare(math.Abs(a), math.Abs(b)) })
	// chances has the probability of each sum of the positive ranks, if every sign is random.
	chances, observed := []float64{1}, 0
	for first, end := 0, 0; first < len(sorted); first = end {
		for end < len(sorted) && math.Abs(sorted[end]) == math.Abs(sorted[first]) {
			end++
		}
		rank := first + 1 + end // Ties share their mean rank, which is doubled so that it is an integer.
		for _, d := range sorted[first:end] {
			chances = withRandomSign(chances, rank)
			if d > 0 {
				observed += rank
			}
		}
	}
	var chance float64
	for _, c := range chances[observed:] {
		chance += c
	}
	return chance
}

// withRandomSign updates the probabilities of the sums for a further rank, which is added in half of the cases.
func withRandomSign(chances []float64, rank int) []float64 {
	chances = append(chances, make([]float64, rank)...)
	for sum := len(chances) - 1; sum >= 0; sum-- {
		if sum >= rank {
			chances[sum] += chances[sum-rank]
		}
		chances[sum] /= 2
	}
	return chances
}

func TestSignedRankChance(t *testing.T) {
	for _, c := range []struct {
		differences []float64
		want        float64
	}{
		{nil, 1},
		{[]float64{0, 0}, 1},
		{[]float64{-1, -2, -3}, 1},
		{[]float64{1, 0, 2, 3}, 1.0 / 8},
		{[]float64{-1, 2, 3}, 2.0 / 8},
		{[]float64{1, 2, -1e9}, 5.0 / 8},
		{[]float64{1, 1, 1, -1}, 5.0 / 16},
		{[]float64{1, -1, 2}, 3.0 / 8},
		// The negative ranks add up to 8, and 25 subsets of ten ranks have at most that sum.
		{[]float64{1, 2, -3, 4, -5, 6, 7, 8, 9, 10}, 25.0 / 1024},
		{slices.Repeat([]float64{1}, 300), math.Pow(2, -300)},
	} {
		if got := signedRankChance(c.differences); math.Abs(got-c.want) > c.want/1e9 {
			t.Errorf("%v: got %g, want %g", c.differences, got, c.want)
		}
	}
}

// The difference of two draws from one distribution is noise, however heavy its tail.
func TestSignedRankChanceOfNoise(t *testing.T) {
	const rounds, level = 4000, 0.05
	r, alarms := rand.New(rand.NewPCG(1, 1)), 0
	for range rounds {
		var differences []float64
		for range 30 {
			differences = append(differences, math.Floor(1/r.Float64())-math.Floor(1/r.Float64()))
		}
		if signedRankChance(differences) <= level {
			alarms++
		}
	}
	if share := float64(alarms) / rounds; share < level*0.7 || share > level*1.2 {
		t.Errorf("%.3f of the rounds have a chance of at most %g", share, level)
	}
}
