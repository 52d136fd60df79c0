package report

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/health"
	"sheaf/engine/routing/peers"
	"sheaf/engine/status"
)

// reachabilityOf gathers the evidence on the clients of a peer that is up.
func reachabilityOf(p *peers.Peer) health.Reachability {
	now := p.Clock.Now()
	updateRoundTrip(p)
	e := health.Reachability{
		Now:        now,
		Attempts:   p.Attempts.Recent(now),
		Logins:     p.Logins.Report(now),
		Dropped:    p.Drops.Recent(),
		Bypass:     bypassEvidence(p),
		Misleading: p.Locators.Misleading(now),
	}
	e.Lockouts = lockouts(p, e.Bypass)
	if e.Bypass != nil {
		own := *e.Bypass
		own.Lockouts = e.Lockouts
		e.Bypass = &own
	}
	e.Access = health.Access{
		Peer: p.Name, Role: p.Settings.Role(), IsBroker: p.Attempts.IsBroker, IsBehindPeer: p.IsBehindPeer,
		Named: p.Expected().Named, Adopted: p.Expected().Adopted,
	}
	e.OwnBridge, e.PeerBridge = p.Settings.Bridges()
	var latest time.Duration
	for _, l := range p.Lanes {
		if from, at := l.Queue.LastDrop(); at > latest {
			e.DroppedFrom = from
			latest = at
		}
	}
	return e
}

// judge returns the verdicts on a peer that is up, given the results of reachabilityOf, SplitStatus and countWays.
func judge(
	p *peers.Peer, reachability health.Reachability, split *status.Split, ways []status.WayCount,
) []status.Verdict {
	now := p.Clock.Now()
	mode := health.Mode{Now: now, Split: split, Health: p.Split.Health()}
	if split != nil && split.Active {
		mode.Here, mode.There = p.PacketMode.Missed(now, mode.Health.LastOpened, p.Covers)
	}
	savings := health.Savings{
		Period: p.Usage.Period(now, p.Reading()),
		Peer:   p.Name,
		Role:   p.Settings.Role(),
		TLS:    tlsServer(p),
		Ways:   ways,
	}
	reached := reachability.Judge()
	return slices.Concat(reached, mode.Judge(), savings.Judge(), reachability.JudgeBypass(reached))
}

// serversOf returns the servers of [peers.Peer.Probes], each once.
func serversOf(p *peers.Peer) (servers []netip.AddrPort) {
	for _, path := range p.Probes() {
		servers = append(servers, path.Server)
	}
	slices.SortFunc(servers, netip.AddrPort.Compare)
	return slices.Compact(servers)
}
