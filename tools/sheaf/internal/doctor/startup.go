package doctor

import (
	"cmp"
	"slices"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
)

const (
	// startupTime is how long a gateway that has just started gets to reach its peers. It covers a
	// handshake on a satellite link that loses its first packets.
	startupTime = 15 * time.Second
	// startupInterval is how often doctor asks for the status meanwhile.
	startupInterval = 300 * time.Millisecond
)

// awaitStartup returns a gateway's status once it has reached its peers, knows why it cannot, or has run for
// startupTime. A shorter timeout replaces that time, unless it is zero.
func awaitStartup(timeout time.Duration, query func() (engine.Status, error)) (engine.Status, error) {
	s, err := query()
	deadline := time.Now().Add(min(startupTime-s.Uptime, cmp.Or(timeout, startupTime)))
	for err == nil && slices.ContainsFunc(s.Peers, mayBeConnecting) && time.Now().Before(deadline) {
		time.Sleep(startupInterval)
		s, err = query()
	}
	return s, err
}

// mayBeConnecting reports whether a peer that this gateway dials is down for no known cause.
func mayBeConnecting(p status.Peer) bool {
	return p.Endpoint != "" && !p.Up && !p.Standby() && p.Cause == ""
}
