package view

import (
	"fmt"
	"time"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/base/display"
)

// timeOf returns the gateway's time when it took the snapshot.
func timeOf(s *engine.Status) time.Time { return s.Since.Add(s.Uptime) }

// downReason explains why a peer is not up.
func downReason(p *engine.PeerStatus) string {
	switch {
	case p.Standby():
		return "another hub of its group is in use"
	case p.Error != "":
		return display.OneLine(p.Error)
	case p.Endpoint == "":
		return "waiting for the peer to connect"
	}
	return "no answer yet"
}

// Outage is like downReason, and adds the time of the next attempt if one is scheduled.
func Outage(s *engine.Status, p *engine.PeerStatus) string {
	if p.NextAttempt.IsZero() {
		return downReason(p)
	}
	return downReason(p) + "; next attempt " + nextAttempt(s, p)
}

// nextAttempt formats when the gateway will next try to reach a peer.
func nextAttempt(s *engine.Status, p *engine.PeerStatus) string {
	wait := p.NextAttempt.Sub(timeOf(s)).Round(time.Second)
	if wait <= 0 {
		return "now"
	}
	return fmt.Sprintf("in %s, at %s", display.Duration(wait), p.NextAttempt.Format(time.TimeOnly))
}

// LinkQuality formats a measured round-trip time and loss fraction.
func LinkQuality(rtt time.Duration, loss float64) string {
	if rtt <= 0 {
		return "round trip not measured yet"
	}
	return fmt.Sprintf("round trip %s, loss %s", display.Milliseconds(rtt), percent(loss))
}

func percent(fraction float64) string { return fmt.Sprintf("%.1f%%", 100*fraction) }
