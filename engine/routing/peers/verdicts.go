package peers

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/health"
	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// This file gathers the evidence for package health.

// answerTrips is how many round trips a server behind the peer may take to answer. That allows for losses.
const answerTrips = 4

// expectations is what the configuration says about the traffic to a peer.
type expectations struct {
	endpoint string
	window   time.Duration
	// forwards leads to the servers of the [[forward]] tables, whose clients are refused before they reach the tunnel.
	forwards []observe.Path
	// adopted lists the servers that this hub has adopted for the peer, since adoptedAt.
	adopted   []netip.AddrPort
	adoptedAt time.Time
	// named lists the addresses that stand for a managed broker, and passthrough those of them with
	// other ports that stay encrypted.
	named, passthrough []netip.Addr
}

func (p *Peer) expectations() *expectations { return cmp.Or(p.expected.Load(), new(expectations)) }

// configureVerdicts applies a configuration, and forgets the failures that the previous one has caused.
func (p *Peer) configureVerdicts(cfg *config.Config, table *config.Peer) {
	e := &expectations{endpoint: table.Endpoint, window: cfg.Times().Window}
	for _, f := range cfg.Forward {
		server, _ := netip.ParseAddrPort(f.To) // This was validated earlier.
		hasServer := func(subnet config.Prefix) bool { return subnet.Contains(server.Addr()) }
		if slices.ContainsFunc(table.Allowed, hasServer) {
			e.forwards = append(e.forwards, observe.Path{Direction: tunnel.Sent, Server: server})
		}
	}
	e.named, e.passthrough = namedAddresses(cfg)
	e.adopted = p.Adopted.Servers()
	e.adoptedAt = time.Now()
	if earlier := p.expectations(); slices.Equal(e.adopted, earlier.adopted) {
		e.adoptedAt = earlier.adoptedAt
	}
	p.expected.Store(e)
	p.Attempts.SetUDPPorts(binding.UDPPorts(cfg.Bindings()))
	p.Attempts.Forget(observe.NoRoute, observe.NotAllowed, observe.OutOfReach, observe.RateLimited)
}

// Sample updates the recent traffic of all active peers. It must be called every few seconds.
func (s *Set) Sample() {
	contested := make(map[logins.Session]*Peer)
	for _, p := range s.Active() {
		now := p.Clock.Now()
		p.usage.Sample(now, p.reading())
		queues := observe.QueueReading{Up: p.Fault() == nil, SentBytes: p.carried.bytes()[tunnel.Sent]}
		for _, l := range p.Lanes {
			packets, bytes := l.Queue.Drops()
			queues.Dropped += packets
			queues.DroppedBytes += bytes
		}
		p.drops.Sample(now, queues)
		p.updateRoundTrip()
		p.findRivals(now, contested)
	}
}

// findRivals names the peers whose clients take over each other's sessions.
// Each sees only that its own client is dropped.
func (p *Peer) findRivals(now time.Duration, contested map[logins.Session]*Peer) {
	for _, session := range p.Logins.Contested(now) {
		if other := contested[session]; other != nil && other != p {
			p.Logins.SetRivalPeer(session, other.Name)
			other.Logins.SetRivalPeer(session, p.Name)
		}
		contested[session] = p
	}
}

func (p *Peer) updateRoundTrip() {
	rtt := p.Tunnel.LatestRTT()
	window := p.expectations().window
	p.Attempts.SetRoundTrip(answerTrips * (rtt + window))
	p.Logins.SetDelays(logins.Delays{Link: answerTrips * rtt, Window: 2 * max(window, p.Split.LongestWindow())})
}

func (p *Peer) reading() observe.Reading {
	r := observe.Reading{Plain: p.plainBytes().Sum(), Link: p.LinkBytes(), Encrypted: p.ciphertext().Bytes}
	for _, volume := range p.Tunnel.Usage() {
		r.Keepalives += volume.Kinds[tunnel.Keepalives]
	}
	return r
}

// reachability gathers the evidence on the clients of a peer that is up.
func (p *Peer) reachability() health.Reachability {
	now := p.Clock.Now()
	p.updateRoundTrip()
	e := health.Reachability{
		Now:        now,
		Attempts:   p.Attempts.Recent(now),
		Logins:     p.Logins.Report(now),
		Dropped:    p.drops.Recent(),
		Bypass:     p.bypassEvidence(),
		Misleading: p.locators.Misleading(now),
	}
	e.Lockouts = p.lockouts(e.Bypass)
	if e.Bypass != nil {
		own := *e.Bypass
		own.Lockouts = e.Lockouts
		e.Bypass = &own
	}
	e.Access = health.Access{
		Peer: p.Name, Role: p.Settings.Role(), IsBroker: p.Attempts.IsBroker, IsBehindPeer: p.isBehindPeer,
		Named: p.expectations().named, Adopted: p.expectations().adopted,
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

// verdicts judges a peer that is up, given the results of reachability, splitStatus and ways.
func (p *Peer) verdicts(
	reachability health.Reachability, split *status.Split, ways []status.WayCount,
) []status.Verdict {
	now := p.Clock.Now()
	mode := health.Mode{Now: now, Split: split, Health: p.Split.Health()}
	if split != nil && split.Active {
		mode.Here, mode.There = p.PacketMode.Missed(now, mode.Health.LastOpened, p.covers)
	}
	savings := health.Savings{
		Period: p.usage.Period(now, p.reading()),
		Peer:   p.Name,
		Role:   p.Settings.Role(),
		TLS:    p.tlsServer(),
		Ways:   ways,
	}
	reached := reachability.Judge()
	return slices.Concat(reached, mode.Judge(), savings.Judge(), reachability.JudgeBypass(reached))
}

// probes returns the paths to the servers that clients use, and to those that the configuration names.
func (p *Peer) probes() []observe.Path {
	paths := append(p.Attempts.Probes(p.Clock.Now()), p.expectations().forwards...)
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

// servers returns the servers of probes, each once.
func (p *Peer) servers() (servers []netip.AddrPort) {
	for _, path := range p.probes() {
		servers = append(servers, path.Server)
	}
	slices.SortFunc(servers, netip.AddrPort.Compare)
	return slices.Compact(servers)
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
		if slices.Contains(p.probes(), path) {
			p.Attempts.Record(p.Clock.Now(), path, result)
		}
	}
}
