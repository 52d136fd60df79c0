package view

import (
	"fmt"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/tools/sheaf/internal/base/display"
)

// timeOf returns the gateway's time when it took the snapshot.
func timeOf(s *engine.Status) time.Time { return s.Since.Add(s.Uptime) }

// Outage explains why a peer is not up, and adds the time of the next attempt if one is scheduled.
func Outage(s *engine.Status, p *status.Peer) string {
	reason := display.Escape(statustext.DownReason(p))
	if p.NextAttempt.IsZero() {
		return reason
	}
	return reason + "; next attempt " + nextAttempt(s, p)
}

// nextAttempt formats when the gateway will next try to reach a peer.
func nextAttempt(s *engine.Status, p *status.Peer) string {
	wait := p.NextAttempt.Sub(timeOf(s)).Round(time.Second)
	if wait <= 0 {
		return "now"
	}
	return fmt.Sprintf("in %s, at %s", display.Duration(wait), p.NextAttempt.Format(time.TimeOnly+" MST"))
}

// LinkQuality formats a measured round-trip time and loss fraction.
func LinkQuality(rtt time.Duration, loss float64) string {
	if rtt <= 0 {
		return "round trip not measured yet"
	}
	return fmt.Sprintf("round trip %s, loss %s", display.Milliseconds(rtt), percent(loss))
}

func percent(fraction float64) string { return fmt.Sprintf("%.1f%%", 100*fraction) }
