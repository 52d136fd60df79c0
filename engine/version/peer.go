package version

import (
	"fmt"
	"slices"
)

// OldestPeer is the oldest release that has a wire version in common with this one.
const OldestPeer = "0.14.0"

// IsTooOld reports whether a peer that has described itself with [Build.Short] is older than OldestPeer.
// A description without a release number counts as too old.
func IsTooOld(short string) bool { return slices.Compare(numbers(short), numbers(OldestPeer)) < 0 }

// numbers returns the three parts of the release number with which s begins, or nil.
func numbers(s string) []int {
	n := make([]int, 3)
	if _, err := fmt.Sscanf(s, "%d.%d.%d", &n[0], &n[1], &n[2]); err != nil {
		return nil
	}
	return n
}
