//go:build linux

package simulate

import (
	"context"
	"crypto/tls"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/engine/config"
)

// A trial is one run of a scenario, with gateways or over a plain link.
type trial struct {
	*scenario
	test testing.TB

	w         *world
	lans      map[int]*lan // lans has that of each site, and that of the hubs as number 1.
	stations  []*station
	serverTLS *tls.Config // serverTLS is nil unless a server is an upstream.

	// mu guards the remaining fields and the hosts' programs. It is not held during calls into TCP or a gateway.
	mu       sync.Mutex
	settings settings
	hubOf    [maxGateways]*site
	record
}

// aftermath is how long the gateways may keep a connection after the last session.
const aftermath = 4 * minute

func newTrial(t testing.TB, c *scenario) *trial {
	return &trial{
		scenario: c, test: t, lans: map[int]*lan{}, settings: settings{windows: c.Windows},
		record: record{segments: map[segmentID]time.Duration{}, resets: map[segmentID]time.Duration{}},
	}
}

func (t *trial) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

// plainPlan returns the plan of a run without gateways.
func (t *trial) plainPlan() *plan {
	p := t.basePlan()
	p.plain = true
	return p
}

func (t *trial) splitPlan() *plan {
	p := t.basePlan()
	p.split, p.draining = new(config.Split), drainLimit
	p.configure, p.prepare, p.logged = t.configure, t.prepare, t.followHub
	p.carried = t.notePassage
	if t.Metered {
		p.profile = config.ProfileMetered
	}
	p.moreGateways = make([]bool, t.Sites-1)
	if t.SpareHub {
		p.moreGateways = append(p.moreGateways, true)
	}
	return p
}

func (t *trial) basePlan() *plan {
	p := &plan{seed: t.Seed, link: t.Link, carriers: t.Carriers, ownBroker: true, script: t.run, dropped: t.noteDrop}
	for _, f := range t.Faults {
		p.faults = append(p.faults, t.faultOf(f))
	}
	return p
}

func (t *trial) run(w *world) {
	t.w = w
	w.note("RUN with the plain link: %v", w.plan.plain)
	t.connectLANs()
	ctx, stopServers := context.WithCancel(w.ctx)
	var servers, clients sync.WaitGroup
	for _, spec := range t.Servers {
		s := &station{trial: t, serverSpec: spec}
		t.stations = append(t.stations, s)
		servers.Go(func() { s.run(ctx) })
	}
	var actors []*actor
	for i := range t.Clients {
		c := &actor{trial: t, clientSpec: &t.Clients[i], number: i}
		actors = append(actors, c)
		clients.Go(c.run)
	}
	clients.Wait()
	t.poll(aftermath, func() bool { return !t.anyRuns(func(*attempt) bool { return true }) })
	keepsConnections := slices.ContainsFunc(t.Servers, func(s serverSpec) bool { return s.Failure == processHangs && s.End >= never })
	// A hub that its site has left during an outage notices that only when the site's keepalive is overdue.
	const longestKeepalive = 450 * sec
	if !keepsConnections && !t.poll(aftermath+onlyIf(t.SpareHub, longestKeepalive), func() bool { return t.splitConnections() == "" }) {
		w.find(leftover, "split connections: %s", t.splitConnections())
	}
	t.finish()
	stopServers()
	servers.Wait()
	for _, c := range actors {
		c.device.powerOff()
	}
}

func (t *trial) connectLANs() {
	for _, n := range append(t.siteNumbers(), 1) {
		t.lans[n] = newLAN(t.w.sites[n])
		t.lans[n].onSYN = t.noteClientSYN
	}
	centre := t.lans[1]
	centre.onSYN, centre.gatewayFor = t.noteServerSYN, t.hubFor
	for _, n := range t.hubNumbers() {
		var own *machine
		if t.serverTLS != nil {
			own = centre.boot(lanAddr(1, 100+n, false), lanAddr(1, 100+n, true))
		}
		t.w.locked(func() { t.w.sites[n].lan, t.w.sites[n].lanHost = centre, own })
	}
}

// poll waits until done reports true, and reports false if that takes longer than limit.
func (t *trial) poll(limit time.Duration, done func() bool) bool {
	for begin := t.w.now(); !done(); time.Sleep(max(250*ms, (t.w.now()-begin)/8)) {
		if t.w.now()-begin > limit {
			return false
		}
	}
	return true
}

// anyRuns reports whether a server still has the connection of an attempt that matches.
func (t *trial) anyRuns(match func(*attempt) bool) (found bool) {
	t.locked(func() {
		found = slices.ContainsFunc(t.attempts, func(a *attempt) bool { return a.parties[serverRole].isRunning() && match(a) })
	})
	return found
}

// awaitRecovery returns when the last fault is over, and the time has passed that a site has to recover from it.
func (t *trial) awaitRecovery(site int) {
	for _, f := range t.Faults {
		t.w.sleepUntil(f.At + f.Length)
	}
	t.poll(never, func() bool { return read(t.w, &t.w.pending) == 0 })
	var last time.Duration
	for _, d := range t.disturbancesOf(site, nil).disturbances {
		last = max(last, d.to)
	}
	for _, s := range t.Servers {
		last = max(last, onlyIf(s.End < never, s.End+sec))
	}
	t.w.sleepUntil(last)
}

// finish stops the programs that still run, which have then waited for as long as they could.
func (t *trial) finish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.attempts {
		if p := a.parties[serverRole]; p.conn != nil {
			p.awaits = nil
			p.endLocked()
		}
	}
}
