package steer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/host/hostconns"
	"sheaf/engine/observe"
	"sheaf/tunnel"
)

const (
	// retirement is how long the site still accepts late packets from a server after the hub has given the server back.
	retirement = time.Minute
	// stepInterval is the shortest time between two steps, however many clients connect.
	stepInterval = 20 * time.Millisecond
	// pollInterval is the longest time between two steps, and between two computations of the plans. Polling is needed
	// because no event reports an unstable lane or a change of the firewall.
	pollInterval = 5 * time.Second
	// countInterval is how often the site reads the kernel's connections to count the devices on the direct path.
	countInterval = 15 * time.Second
)

// A Site steers the connections to a site's adopted servers. Its methods are safe for concurrent use.
// The methods on the packet path take no lock unless a packet belongs to an adopted server.
type Site struct {
	cfg   Config
	woken chan struct{}
	// servers is replaced and never modified.
	servers atomic.Pointer[map[netip.AddrPort]*server]
	summary atomic.Pointer[summary]
	// answered is when the hub last answered a ping. pinging is set while a ping is running.
	answered atomic.Int64
	pinging  atomic.Bool
	health   atomicHealth
	// isStopping is set by Quiesce, and isRestarting by ExpectRestart.
	isStopping, isRestarting atomic.Bool
	// clockShift is added to the gateway's clock, so that the site's clock continues that of the previous process.
	clockShift atomic.Int64
	// rulesMu serialises the calls of [Rules.Steer] by the steps and the watchdog.
	rulesMu sync.Mutex

	// mu serialises the steps. It is taken before the lock of the outbound path, which is taken before a server's.
	mu sync.Mutex
	// ctx is nil before Run.
	ctx     context.Context
	pings   sync.WaitGroup
	stopped bool
	isSaved bool
	survey  Survey
	// replanAt is when the plans expire.
	replanAt time.Duration
	// down is the tunnel's state at the last step, and remote the last address that the hub was reached at.
	down   bool
	remote netip.AddrPort
	// upSince is Link.Since from the last step at which the tunnel was up.
	upSince time.Time
	// hasStarted is set after the first step that has had a server.
	hasStarted bool
	// isConfigured is set by the first call of Configure. blocks is nil until the Blocker has been called.
	isConfigured bool
	blocks       map[netip.AddrPort][]netip.Prefix
}

// New returns a Site without servers.
func New(cfg Config) *Site {
	s := &Site{cfg: cfg, woken: make(chan struct{}, 1), down: true}
	s.servers.Store(new(map[netip.AddrPort]*server))
	s.summary.Store(new(summary))
	return s
}

// now returns a positive time, because zero stands for no event.
func (s *Site) now() time.Duration { return s.shift(max(s.cfg.Clock(), 1)) }

// shift converts a time on the gateway's clock to the site's clock. Zero stays zero.
func (s *Site) shift(at time.Duration) time.Duration {
	if at == 0 {
		return 0
	}
	return at + time.Duration(s.clockShift.Load())
}

// server returns an adopted or recently retired server, or nil. The site may be nil.
func (s *Site) server(address netip.AddrPort) *server {
	if s == nil {
		return nil
	}
	return (*s.servers.Load())[address]
}

// Configure replaces the servers and the description of the site. The host's rules follow once no connection is in
// its handshakes, which [Site.IsChanging] shows.
func (s *Site) Configure(survey Survey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.survey = survey
	s.isConfigured = true
	s.replan()
	if s.ctx != nil {
		s.step()
		s.Wake()
	}
	s.publishSummary()
}

// replan recomputes the site's plan for each server. The caller holds mu.
func (s *Site) replan() {
	survey := s.survey
	survey.guests = s.cfg.Guests
	// The site's own findings count like a firewall rule. A subnet thereby leaves the plan, and returns to it once the
	// finding has ended.
	survey.Blocked = func(subnet netip.Prefix, server netip.AddrPort) error {
		return cmp.Or(s.whyStuck(), s.survey.Blocked(subnet, server), s.whySuspended(subnet, server))
	}
	survey.Dropped = func(network netip.Prefix, server netip.AddrPort) error {
		return cmp.Or(s.whySuspended(network, server), s.survey.Dropped(network, server))
	}
	now := s.now()
	plans := survey.plans(s.remote)
	// The packet path reads the map without a lock, so it is copied. A server that has lost its plan stays for now,
	// because its connections have yet to be reset, and its late packets must still be accepted.
	servers := map[netip.AddrPort]*server{}
	for address, v := range *s.servers.Load() {
		servers[address] = v
		if v.retired == 0 && !slices.ContainsFunc(plans, func(p Plan) bool { return p.Server == address }) {
			v.plan = Plan{}
			v.retired = now
		}
	}
	for _, p := range plans {
		v := servers[p.Server]
		if v == nil {
			v = s.newServer(now, p.Server)
			servers[p.Server] = v
		}
		// The plans are recomputed every few seconds, so only a new reason is logged.
		if p.Problem && p.Why != v.plan.Why {
			s.cfg.Log.Warn("cannot adopt a server, so connections to it keep their direct path",
				"server", p.Server, "why", p.Why)
		}
		if v.races != nil {
			v.races.Presume(recordedTraffic(v.record), expectedTraffic(p))
		}
		v.plan = p
		v.retired = 0
		if len(p.Sources) > 0 {
			v.hasHadSources.Store(true)
		}
	}
	for _, v := range servers {
		s.planGuests(v)
		s.recheckLimit(v)
	}
	s.servers.Store(&servers)
	s.replanAt = now + pollInterval
}

func (s *Site) newServer(now time.Duration, address netip.AddrPort) *server {
	v := &server{address: address, guests: s.cfg.Guests, isOwn: s.cfg.IsOwn, changed: now}
	v.record = s.recall(address)
	v.races = s.newRaces(v)
	return v
}

// Wake makes the site observe the tunnel again. It never blocks, and the site may be nil.
func (s *Site) Wake() {
	if s == nil {
		return
	}
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// Reconnect moves the devices on the direct path back into the tunnel, as soon as the tunnel is up.
// The site may be nil.
func (s *Site) Reconnect() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range *s.servers.Load() {
		v.selector.holdDown = 0
		v.selector.nextHoldDown = 0
		v.suspended = nil
		if v.races != nil {
			v.races.Reconnect()
		}
	}
	s.replanAt = 0
	s.Wake()
}

// Close makes the site take no new connection, because the gateway stops. Clients that try repeat their SYNs, and
// then use their direct path. The site may be nil.
func (s *Site) Close() {
	if s == nil {
		return
	}
	for _, v := range *s.servers.Load() {
		v.mu.Lock()
		v.isClosing = true
		v.mu.Unlock()
		if v.races != nil {
			v.races.Close()
		}
	}
	s.Wake()
}

// Run steers until ctx ends. It then resets the connections in the tunnel and removes the rules, for which the
// gateway must still be reading from the host. After [Site.Save], it does neither.
func (s *Site) Run(ctx context.Context) {
	defer s.pings.Wait()
	defer s.Close()
	if s.cfg.Probe != nil {
		var watchdog sync.WaitGroup
		ended := make(chan struct{})
		watchdog.Go(func() { s.runWatchdog(ended) })
		defer watchdog.Wait()
		defer close(ended)
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for done := ctx.Done(); ; {
		s.mu.Lock()
		s.ctx = ctx
		s.stopped = ctx.Err() != nil
		deadline := s.step()
		s.mu.Unlock()
		// Leaving the tunnel takes several steps, so the loop goes on after ctx has ended, until no step is due.
		if s.stopped && deadline == never {
			return
		}
		if s.stopped {
			done = nil
		}
		timer.Stop()
		if deadline != never {
			timer.Reset(deadline - s.now())
		}
		select {
		case <-s.woken:
			// Every SYN wakes the site. The pause lets one step serve many of them.
			time.Sleep(stepInterval)
		case <-timer.C:
		case <-done:
		}
	}
}

// step decides on each server, and returns when the next step is due. The caller holds mu.
func (s *Site) step() (deadline time.Duration) {
	if s.isSaved {
		// The next process expects the rules and the connections to be as they were saved.
		return never
	}
	defer s.followBlocks()
	if len(*s.servers.Load()) == 0 {
		return never
	}
	link := s.link()
	// Two changes do not wait for the next poll: the hub's address must not be adopted, and a site that has been stuck
	// must leave the tunnel before it can steer again.
	if remote := cmp.Or(link.Remote, s.remote); remote != s.remote || s.now() >= s.replanAt || s.whyStuck() != nil {
		s.remote = remote
		s.replan()
	}
	now := s.now()
	s.down = link.Down
	deadline = s.replanAt
	if s.stopped {
		// Run returns only when no step is due, so a site that stops does not poll.
		deadline = never
	}
	if !link.Down && !link.Since.Equal(s.upSince) {
		s.upSince = link.Since
		s.promptLegs()
	}
	for _, v := range *s.servers.Load() {
		// A restored server continues in its saved phase instead.
		if !s.hasStarted && !v.isRestored {
			s.start(now, v)
		}
		s.deferNoticed(v)
		s.checkContainers(v)
		deadline = min(deadline, s.checkHandshakes(now, v))
		deadline = min(deadline, s.resetOld(now, v))
		deadline = min(deadline, s.decide(now, v, &link))
		deadline = min(deadline, s.advance(now, v, link.RTT))
		s.spareNewSockets(v)
		deadline = min(deadline, s.checkOverrides(now, v))
		deadline = min(deadline, s.checkArrivals(now, v))
		deadline = min(deadline, s.countDirect(now, v))
		if v.retired != 0 && !s.stopped {
			deadline = min(deadline, s.expire(now, v))
		}
	}
	s.hasStarted = true
	s.finishRecovery()
	s.publishSummary()
	return deadline
}

// decide steps the selector of a server, and returns its deadline.
func (s *Site) decide(now time.Duration, v *server, link *Link) (deadline time.Duration) {
	if len(v.plan.Sources) == 0 || s.stopped {
		v.selector = selector{}
		return never
	}
	if s.isRestarting.Load() {
		return never
	}
	wasTunnel := v.selector.tunnel
	d := v.selector.step(now, s.observe(v, link))
	if wasTunnel && !v.selector.tunnel {
		s.cfg.Log.Warn("adopted server now uses the direct path",
			"server", v.address, "why", s.why(v), "hold_down", v.selector.holdDown)
	}
	if v.races != nil && v.selector.tunnel {
		races := s.stepRaces(v)
		d = decision{ping: d.ping || races.ping, deadline: min(d.deadline, races.deadline)}
	}
	if d.ping && !s.pinging.Swap(true) {
		ctx := s.ctx
		s.pings.Go(func() { s.ping(ctx) })
	}
	return d.deadline
}

// link returns the state of the tunnel.
func (s *Site) link() Link {
	link := s.cfg.Hub.Link()
	link.Link = s.complete(link.Link)
	return link
}

// complete converts a link's times to the site's clock, and updates link.Heard with the time of the last answer to a
// ping. Such an answer is not a frame, but it also shows that the hub is alive.
func (s *Site) complete(link pathrace.Link) pathrace.Link {
	link.Heard = max(s.shift(link.Heard), time.Duration(s.answered.Load()))
	link.UpSince = s.shift(link.UpSince)
	link.BackBy = s.shift(link.BackBy)
	return link
}

func (s *Site) ping(ctx context.Context) {
	defer s.Wake()
	defer s.pinging.Store(false)
	if s.cfg.Hub.Ping(ctx) == nil {
		s.answered.Store(int64(s.now()))
	}
}

// failures describes the results that show that a client has not reached a server.
var failures = map[observe.Result]string{
	observe.Silent:      "get no answer",
	observe.Refused:     "are refused",
	observe.Unreachable: "cannot reach it",
	observe.OutOfReach:  "are rejected by the hub's reach setting",
}

func (s *Site) observe(v *server, link *Link) observation {
	o := observation{down: link.Down, shutdown: link.Shutdown, backBy: link.BackBy, rtt: link.RTT, heard: link.Heard}
	if !v.selector.tunnel {
		return o
	}
	for _, a := range link.Attempts {
		a.At = s.shift(a.At)
		switch {
		case a.Direction != tunnel.Sent || a.Server != v.address || !a.Client.IsValid():
		case a.Result == observe.Connected:
			o.served = max(o.served, a.At)
		case failures[a.Result] != "" && a.At > o.failed:
			o.failed = a.At
			v.failure = failures[a.Result]
		}
	}
	if foreign := v.observe(&o); foreign.IsValid() {
		v.hostFault = fmt.Errorf("a NAT rule changes the devices' address to %v, which the hub does not accept",
			foreign)
	}
	switch {
	case s.terminates(v): // The races deal with the tunnel's failures, so the rules stay.
		s.checkResources(v)
		o = observation{served: o.served}
	case s.isBlocked(v): // The devices have no other path, so they wait for the tunnel.
		o = observation{served: o.served}
	}
	o.hostFault = v.hostFault != nil
	return o
}

// countDirect counts the devices' connections that the host does not steer, and returns when the next count is due.
func (s *Site) countDirect(now time.Duration, v *server) (deadline time.Duration) {
	isLeftOut := v.plan.Problem || len(v.overridden) > 0 || (len(v.plan.Sources) > 0 && v.phase == phaseDirect)
	if !isLeftOut || s.stopped {
		v.directDevices = 0
		v.countAt = 0
		return never
	}
	if now >= v.countAt {
		isOther := func(c hostconns.Conn) bool {
			client := c.Client.Addr()
			isLocal := s.cfg.IsOwn(client) || contains(s.survey.Containers, client)
			isDevice := contains(s.survey.Subnets, client) || (v.phase == phaseDirect && isLocal)
			isUnsteered := isDevice && !contains(v.applied.Sources, client)
			return !isUnsteered && !s.isFrom(v.overridden, c)
		}
		v.directDevices = len(slices.DeleteFunc(s.connectionsTo(v.address).open, isOther))
		v.countAt = now + countInterval
	}
	return v.countAt
}

// expire forgets a server that was given back at least retirement ago. Otherwise it returns
// when that time will have passed.
func (s *Site) expire(now time.Duration, v *server) (deadline time.Duration) {
	if at := v.retired + retirement; now < at {
		return at
	}
	if v.phase == phaseDirect {
		servers := maps.Clone(*s.servers.Load())
		delete(servers, v.address)
		if v.races != nil {
			v.races.Close()
		}
		s.servers.Store(&servers)
	}
	return never
}
