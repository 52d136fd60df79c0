package e2e

import (
	"regexp"
	"testing"
	"time"
)

// TestCommandsOnSlowestLink checks that the timeouts of doctor and ping suit a link of 4.8 kbit/s
// with a 10 s round trip, and that the commands report the measured round trip.
func TestCommandsOnSlowestLink(t *testing.T) {
	// The emulated delay is a lower bound, so every round trip has five or more digits.
	const roundTrip = `\d{5,}\.\d ms`
	prepare := func(t *testing.T) *gateway {
		sideBySide(t)
		r := linkRun{way: "sheaf"}
		r.prepare(t)
		r.lab.countingRelay(wire{Delay: 5 * time.Second, Rate: 4800, Backlog: 30 * time.Second})
		return r.gateways[0]
	}
	expect := func(t *testing.T, g *gateway, pattern string, args ...string) {
		t.Helper()
		if out, err := g.site.gw.try(sheaf(t), args...); err != nil || !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("sheaf %q: %v, want %s in:\n%s", args, err, pattern, out)
		}
	}
	t.Run("gateway stopped", func(t *testing.T) {
		g := prepare(t)
		expect(t, g, "gw2 answers over .* round trip "+roundTrip+", loss", "doctor", "-c", g.config)
	})
	t.Run("gateway running", func(t *testing.T) {
		g := prepare(t)
		g.start()
		g.awaitControlSocket()
		eventually(t, 5*time.Minute, func() string {
			return missingUnless(g.mustStatus().Peers[0].Up, "the peer is not up")
		})
		expect(t, g, "messages lane "+roundTrip, "ping", "gw2", "-c1", "--control", g.control)
		expect(t, g, "round trip "+roundTrip+", loss", "status", "--control", g.control)
		expect(t, g, "gw2 is up .* round trip "+roundTrip+", loss", "doctor", "-c", g.config)
	})
}
