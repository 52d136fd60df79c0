package report

import (
	"sheaf/engine/bridge"
	"sheaf/engine/observe/logins"
	"sheaf/engine/routing/peers"
)

// dialedPeers returns the peers that this gateway dials.
func dialedPeers(s *peers.Set) (hubs []*peers.Peer) {
	for _, p := range s.Active() {
		if p.Endpoint() != "" {
			hubs = append(hubs, p)
		}
	}
	return hubs
}

// bridgeEvidence returns what the hubs' tunnels show of this site's bridge. It looks for the bridge's connection only
// if it gets a client identifier.
func bridgeEvidence(s *peers.Set, clientID string) (e bridge.Evidence) {
	for _, p := range dialedPeers(s) {
		if p.Fault() != nil {
			continue
		}
		e.IsTunnelUp = true
		e.Delay = max(e.Delay, p.Expected().Window, p.Split.LongestWindow())
		if clientID == "" {
			continue
		}
		for _, c := range p.Logins.Report(p.Clock.Now()).Clients {
			if c.IsConnected && c.ID == logins.CutID(clientID) {
				e.Connection = bridge.Idle
				e.Answers = c.Acknowledged
				if !c.Denial.Reason.IsZero() { // A refused message is not counted, and has its own verdict.
					e.Connection = bridge.Unseen
				} else if c.IsAwaiting {
					e.Connection = bridge.Busy
				}
			}
		}
	}
	return e
}

// PollBridge updates the status of this site's bridge, and gives it to the hubs.
func PollBridge(s *peers.Set, server *bridge.Server) {
	b := server.Poll(func(clientID string) bridge.Evidence { return bridgeEvidence(s, clientID) })
	for _, p := range dialedPeers(s) {
		p.Settings.ReportBridge(b)
	}
}
