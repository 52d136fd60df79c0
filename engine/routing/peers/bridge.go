package peers

import (
	"sheaf/engine/bridge"
	"sheaf/engine/observe/logins"
	"sheaf/engine/status"
)

// hubs returns the peers that this gateway dials.
func (s *Set) hubs() (hubs []*Peer) {
	for _, p := range s.Active() {
		if p.expectations().endpoint != "" {
			hubs = append(hubs, p)
		}
	}
	return hubs
}

// BridgeEvidence returns what the hubs' tunnels show of this site's bridge. It looks for the bridge's connection only
// if it gets a client identifier.
func (s *Set) BridgeEvidence(clientID string) (e bridge.Evidence) {
	for _, p := range s.hubs() {
		if p.Fault() != nil {
			continue
		}
		e.IsTunnelUp = true
		e.Delay = max(e.Delay, p.expectations().window, p.Split.LongestWindow())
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

// ReportBridge gives the status of this site's bridge to its hubs.
func (s *Set) ReportBridge(b status.Bridge) {
	for _, p := range s.hubs() {
		p.Settings.ReportBridge(b)
	}
}
