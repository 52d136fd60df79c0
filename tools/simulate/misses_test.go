//go:build linux

package simulate

import (
	"fmt"
	"path"
	"slices"
	"testing"
)

// A miss is a figure that does not reach its target.
type miss struct {
	tests  string // tests is a pattern for [path.Match].
	figure string
	worst  float64 // worst is the highest figure that has been measured.
	bound  float64 // bound is the figure beyond which the test reports a regression.
}

// knownMisses lists the figures that miss their targets.
var knownMisses = []miss{
	// The figure includes the headers of the packets that hosts send during the recovery, and
	// the TCP probes that are under way when the link returns.
	{"TestTargetOutage/iridium/*/*", "extra bytes", 1800, 2500},
	{"TestTargetOutage/*/*/*", "extra bytes", 1270, 1700},
	// The outage ends before the hub's first retransmission timeout, and the repair then takes
	// another round trip.
	{"TestTargetOutage/iridium/5s/*", "seconds to recover", 5.4, 6.5},
	// Each of 60 outages costs a ping and a retransmission.
	{"TestTargetMatrix/flap/1x30s", "bytes relative to budget", 1.001, 1.15},
	// Repeated losses pause thin datagrams, and each frame on the stream costs a QUIC ACK. Most
	// runs stay below plain.
	{"TestTargetMatrix/geo3/*", "bytes relative to budget", 1.3, 1.6},
	// A ping finds the link up to a second after it returns. Here plain's retransmission happens
	// to come sooner, which makes the target 4.75 s.
	{"TestTargetMatrix/blip/fan20", "p99 seconds, lower bound", 5.6, 6.5},
	// In some runs the start of the transfer overflows the link's buffer once. The target is 0.34 s.
	{"TestTargetAlarms/mqtt-*", "p99 seconds", 0.5, 0.9},
	// With steady traffic there are no keepalives to save.
	{"TestTargetMetered/*/*", "bytes relative to default", 1.013, 1.03},
}

// atMost prints a figure and fails the test if it exceeds its target or, for a known miss,
// its regression bound.
func atMost(t *testing.T, figure string, got, target float64) {
	t.Helper()
	line := fmt.Sprintf("%s: %.4g, target %.4g", figure, got, target)
	var known miss
	if i := slices.IndexFunc(knownMisses, func(m miss) bool {
		matches, _ := path.Match(m.tests, t.Name())
		return matches && m.figure == figure
	}); i >= 0 && got > target {
		known = knownMisses[i]
		line += fmt.Sprintf(" (KNOWN MISS: measured up to %g, bound %g)", known.worst, known.bound)
	}
	if got <= max(target, known.bound) {
		t.Log(line)
	} else {
		t.Error("MISSED", line)
	}
}
