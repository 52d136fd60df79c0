package doctor

import (
	"slices"
	"time"

	"sheaf/engine"
)

const (
	// startupInterval is how often doctor asks a gateway that has just started for its status.
	startupInterval = 300 * time.Millisecond
	// The lanes of a new connection get laneTime and laneTrips round trips to open.
	laneTime, laneTrips = 2 * time.Second, 4
)

// awaitFirstAttempts returns a gateway's status once its first attempt to reach each peer has a result. Until then,
// nothing shows whether a peer is down. It waits only while the gateway's uptime is less than the timeout.
func awaitFirstAttempts(timeout time.Duration, query func() (engine.Status, error)) (engine.Status, error) {
	s, err := query()
	deadline := time.Now().Add(timeout - s.Uptime)
	for err == nil && isConnecting(&s) && time.Now().Before(deadline) {
		time.Sleep(startupInterval)
		s, err = query()
	}
	return s, err
}

// isConnecting reports whether a peer is being dialed for the first time, or has only just connected.
func isConnecting(s *engine.Status) bool {
	return slices.ContainsFunc(s.Peers, func(p engine.PeerStatus) bool {
		switch {
		case p.Endpoint == "", p.Standby(), p.Up, p.Cause != "":
			return false
		case p.Connected:
			return s.Since.Add(s.Uptime).Sub(p.Since) < laneTime+laneTrips*p.RTT
		}
		return p.Attempts == 0 && p.Error == ""
	})
}
