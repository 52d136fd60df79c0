package steer

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/host/hostconns"
	"sheaf/internal/base/carryover"
)

// This file passes the servers on to the gateway's next process, while the host's rules stay. That process puts each
// server back as it was. Its first step then follows the new configuration, just as after a call of [Site.Configure].
// The numbers of the phases and causes are part of a stored format.

// KeptRules are the policy rules that outlast a restart.
type KeptRules interface {
	// SaveDirect returns the rules that the gateway's own connections to a server need, and RestoreDirect adds them to
	// those of a steered server.
	SaveDirect(server netip.AddrPort) carryover.DirectRules
	RestoreDirect(server netip.AddrPort, saved *carryover.DirectRules) error
	// DropKeptSteering removes the previous process's rules that this one has not asked for.
	DropKeptSteering() error
}

// ExpectRestart says that [Site.Save] will follow, and must precede [Site.Quiesce]. From then on, the site moves no
// connection to another path, because the tunnel's end is no outage.
func (s *Site) ExpectRestart() { s.isRestarting.Store(true) }

// Save returns the site's state, and ends its steps. [Site.Run] then resets nothing, and leaves the host's rules alone.
func (s *Site) Save() *carryover.Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSaved = true

	saved := &carryover.Site{Clock: s.now()}
	for _, v := range *s.servers.Load() {
		for _, w := range v.watches {
			s.endWatch(v, w)
		}

		server := v.save()
		if s.cfg.Kept != nil {
			server.Direct = s.cfg.Kept.SaveDirect(v.address)
		}
		saved.Servers = append(saved.Servers, server)
	}
	return saved
}

// save returns all of a server's state but its direct rules. The caller holds the site's lock.
func (s *server) save() carryover.Adopted {
	saved := carryover.Adopted{
		Address: s.address, Phase: uint8(s.phase), ChangedAt: s.changed,
		TLS: s.applied.TLS, Sources: s.applied.Sources, Containers: s.applied.Containers,
		Exempt: carryover.Exemptions{
			Deferred: s.exempt.deferred, MovableAt: s.exempt.movableAt,
			Bystanders: s.exempt.bystanders, HasNewSockets: s.exempt.hasNewSockets,
		},
		Selector: carryover.Selector{
			IsTunnel: s.selector.tunnel, Cause: uint8(s.selector.cause), EnteredAt: s.selector.entered,
			HoldDown: s.selector.holdDown, NextHoldDown: s.selector.nextHoldDown, Failure: s.failure,
		},
	}
	if s.hostFault != nil {
		saved.Selector.HostFault = s.hostFault.Error()
	}
	for source, t := range s.suspended {
		saved.Suspensions = append(saved.Suspensions,
			carryover.Suspension{Source: source, Until: t.until, Length: t.length, Why: t.why.Error()})
	}
	if s.races != nil {
		saved.History = s.races.Save()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	saved.Terminates = s.terminates
	saved.LacksFlows = s.flows.incomplete
	for client, f := range s.flows.flows {
		saved.Flows = append(saved.Flows, carryover.ClientFlow{
			Client: client, Next: uint32(f.next), Acked: uint32(f.acked), OpenedAt: f.opened, SeenAt: f.seen,
			IsAnswered: f.answered, IsEstablished: f.established, IsClosed: f.closed, IsTerminated: f.terminated,
		})
	}
	return saved
}

// Restore takes over the host's rules, and the state that was saved the given time ago. The state is nil if the previous
// process was no site. Restore must follow [Site.Configure], and precede [Site.Run] and the first packet.
func (s *Site) Restore(saved *carryover.Site, age time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if saved != nil {
		s.clockShift.Store(int64(saved.Clock + max(age, 0) - s.cfg.Clock()))
		s.restoreServers(saved.Servers)
	}

	if s.cfg.Kept != nil {
		if err := s.cfg.Kept.DropKeptSteering(); err != nil {
			s.cfg.Log.Error("cannot remove the previous policy rules for adopted servers", "err", err)
		}
	}
}

// restoreServers also adds the servers that the configuration lacks, so that they are given back in the usual way.
// The caller holds mu.
func (s *Site) restoreServers(all []carryover.Adopted) {
	now := s.now()
	servers := map[netip.AddrPort]*server{}
	maps.Copy(servers, *s.servers.Load())
	for _, v := range servers {
		v.changed = now
	}

	for i := range all {
		saved := &all[i]
		if servers[saved.Address] == nil {
			servers[saved.Address] = s.newServer(now, saved.Address)
		}
		v := servers[saved.Address]
		v.restore(now, saved)
		s.takeRulesOver(now, v, &saved.Direct)
	}

	s.servers.Store(&servers)
	s.replan()
	s.publishSummary()
}

// restore undoes save. The caller holds the site's lock.
func (s *server) restore(now time.Duration, saved *carryover.Adopted) {
	s.isRestored = true
	s.changed = saved.ChangedAt
	s.due = now
	s.applied = Plan{Server: s.address, TLS: saved.TLS, Sources: saved.Sources, Containers: saved.Containers}
	s.exempt = exemptions{
		deferred: saved.Exempt.Deferred, movableAt: saved.Exempt.MovableAt,
		bystanders: saved.Exempt.Bystanders, hasNewSockets: saved.Exempt.HasNewSockets,
	}
	if len(saved.Sources) > 0 {
		s.hasHadSources.Store(true)
	}

	choice := &saved.Selector
	s.selector = selector{
		tunnel: choice.IsTunnel, cause: cause(choice.Cause), entered: choice.EnteredAt, since: now,
		holdDown: choice.HoldDown, nextHoldDown: choice.NextHoldDown,
	}
	s.failure = choice.Failure
	if choice.HostFault != "" {
		s.hostFault = errors.New(choice.HostFault)
	}
	s.suspended = map[netip.Prefix]suspension{}
	for _, t := range saved.Suspensions {
		s.suspended[t.Source] = suspension{until: t.Until, length: t.Length, why: errors.New(t.Why)}
	}
	if s.races != nil && saved.History != nil {
		s.races.Restore(saved.History)
	}

	s.enter(phase(saved.Phase), s.applied.subnets())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.terminates = saved.Terminates
	s.flows = flowTable{flows: map[netip.AddrPort]flow{}, incomplete: saved.LacksFlows}
	for _, f := range saved.Flows {
		s.flows.flows[f.Client] = flow{
			next: seqnum.Value(f.Next), acked: seqnum.Value(f.Acked), opened: f.OpenedAt, seen: f.SeenAt,
			answered: f.IsAnswered, established: f.IsEstablished, closed: f.IsClosed, terminated: f.IsTerminated,
		}
	}
}

// takeRulesOver asks the host for the rules that a restored server has had. The caller holds mu.
func (s *Site) takeRulesOver(now time.Duration, v *server, direct *carryover.DirectRules) {
	if v.phase == phaseDirect {
		return
	}

	// The rules have lapsed if the TUN interface is a new one, and devices may then have connected directly.
	hasLapsed := slices.Contains(s.cfg.Orphaned, v.address)
	mustPrompt := v.phase == phaseEntering || (v.phase == phaseTunnel && hasLapsed)
	isDevice := func(c hostconns.Conn) bool { return !s.cfg.IsOwn(c.Client.Addr()) }

	exempt := v.exempt
	v.exempt = exemptions{}
	s.setExemptions(v, exempt)
	s.steer(v, false)
	if s.cfg.Kept != nil {
		if err := s.cfg.Kept.RestoreDirect(v.address, direct); err != nil {
			s.cfg.Log.Warn("cannot restore the policy rules for direct connections", "server", v.address, "err", err)
		}
	}

	if mustPrompt {
		v.enter(phaseEntering, nil)
		s.findStale(now, v, isDevice)
	}
}

// Resume takes over a connection to a server that the gateway's previous process has left, and returns the function
// that relays it. It returns nil if the site would no longer carry that connection. It must follow [Site.Restore], and
// precede [Site.Run].
func (s *Site) Resume(ctx context.Context, server netip.AddrPort, r pathrace.Resumed) (relay func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.server(server)
	client := r.Client.Addr()
	if v == nil || v.races == nil || !v.carriesFor(client) {
		return nil
	}

	hasNewTLS := v.phase.carries() && v.plan.TLS != v.applied.TLS
	if hasNewTLS || !contains(v.plan.subnets(), client) {
		return nil
	}
	return v.races.Resume(ctx, r)
}
