package peers

import (
	"net/netip"
	"slices"

	"sheaf/engine/observe"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// Probes returns the paths to the servers that clients use, and to those that the configuration names.
func (p *Peer) Probes() []observe.Path {
	paths := append(p.Attempts.Probes(p.Clock.Now()), p.Expected().forwards...)
	for _, server := range p.Adopted.Servers() {
		paths = append(paths, observe.Path{Direction: tunnel.Received, Server: server})
	}
	if reach := p.Reach.Load(); reach != nil {
		for _, server := range reach.Services {
			if p.Attempts.IsBroker(server.Port()) {
				paths = append(paths, observe.Path{Direction: tunnel.Received, Server: server})
			}
		}
	}
	return paths
}

// trialResults lists the outcomes that say something about a server.
var trialResults = map[status.Outcome]observe.Result{
	status.OutcomeConnected:    observe.Connected,
	status.OutcomeNoRoute:      observe.NoRoute,
	status.OutcomeDenied:       observe.OutOfReach,
	status.OutcomeRefused:      observe.Refused,
	status.OutcomeLoopbackOnly: observe.Refused,
	status.OutcomeUnreachable:  observe.Unreachable,
	status.OutcomeSilent:       observe.Silent,
}

// RecordTrial adds the outcome of a probe to the evidence of each peer that depends on the server.
func (s *Set) RecordTrial(server netip.AddrPort, t *status.Trial) {
	result, ok := trialResults[t.Outcome]
	if !ok {
		return
	}
	for _, p := range s.Active() {
		// A server at this end needs no route to a peer, and is of no use to a peer that may not reach it.
		path := observe.Path{Direction: tunnel.Received, Server: server}
		if t.Peer != "" || result == observe.NoRoute {
			path.Direction = tunnel.Sent
		} else if _, denied := slices.BinarySearch(t.Denied, p.Name); denied {
			continue
		}
		if slices.Contains(p.Probes(), path) {
			p.Attempts.Record(p.Clock.Now(), path, result)
		}
	}
}
