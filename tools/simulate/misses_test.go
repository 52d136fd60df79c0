//go:build linux

package simulate

import (
	"fmt"
	"testing"
)

// A miss is a figure that does not reach its target.
type miss struct {
	typical float64 // typical is the figure that is usually measured.
	bound   float64 // bound is the figure beyond which the test reports a regression.
}

// knownMisses lists the figures that miss their targets, by test name and figure.
var knownMisses = map[string]miss{}

// atMost prints a figure and fails the test if it exceeds its target or, for a known miss,
// its regression bound.
func atMost(t *testing.T, figure string, got, target float64) {
	t.Helper()
	line := fmt.Sprintf("%s: %.4g, target %.4g", figure, got, target)
	known, listed := knownMisses[t.Name()+" "+figure]
	if listed {
		line += fmt.Sprintf(" (KNOWN MISS: typically %g, at most %g)", known.typical, known.bound)
	}
	if got <= max(target, known.bound) {
		t.Log(line)
	} else {
		t.Error("MISSED", line)
	}
}
