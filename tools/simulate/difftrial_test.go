//go:build linux

package simulate

import (
	"context"
	"crypto/tls"
	"slices"
	"sync"
	"testing"

	"sheaf/engine/config"
)

// A trial is one run of a scenario, with gateways or over a plain link.
type trial struct {
	*scenario
	test testing.TB

	w           *world
	lans        map[int]*lan // lans has that of each site, and that of the hubs as number 1.
	stations    []*station
	serverTLS   *tls.Config       // serverTLS is nil unless a server speaks TLS.
	certificate brokerCertificate // certificate is that of adopted servers.

	// mu guards the remaining fields and the hosts' programs. It is not held during calls into TCP or a gateway.
	mu       sync.Mutex
	settings settings
	hubOf    [maxGateways]*site
	record
}

func newTrial(t testing.TB, c *scenario) *trial {
	return &trial{scenario: c, test: t, lans: map[int]*lan{}, settings: settings{windows: c.Windows}}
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
	p.configure, p.prepare, p.logged = t.configure, t.prepare, t.followLog
	if t.Adoption != nil {
		p.adopts, p.setUp = true, t.setUpAdoption
	}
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
	p := &plan{seed: t.Seed, link: t.Link, carriers: t.Carriers, ownBroker: true, script: t.run}
	for _, f := range t.Faults {
		p.faults = append(p.faults, t.faultOf(f))
	}
	return p
}

func (t *trial) run(w *world) {
	w.note("RUN with the plain link: %v", w.plan.plain)
	if t.w == nil {
		t.w = w
		t.connectLANs()
	}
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
	t.awaitCalm()
	if !w.plan.plain {
		t.checkUp(actors)
	}
	if !t.hasStuckServer() {
		w.checkRelease(t.areServersDone)
	}
	if !w.plan.plain { // TCP may have repeated a hello meanwhile, and the bytes behind it are then owed too.
		t.awaitServers()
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
		if t.serverTLS != nil || t.Adoption != nil {
			own = centre.boot(lanAddr(1, 100+n, false), lanAddr(1, 100+n, true))
		}
		t.w.locked(func() { t.w.sites[n].lan, t.w.sites[n].lanHost = centre, own })
	}
}

// anyRuns reports whether a server still has the connection of an attempt that matches.
func (t *trial) anyRuns(match func(*attempt) bool) (found bool) {
	t.locked(func() {
		found = slices.ContainsFunc(t.attempts, func(a *attempt) bool { return a.parties[serverRole].isRunning() && match(a) })
	})
	return found
}

// finish stops the programs that still run, which have then waited for as long as they could.
func (t *trial) finish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.attempts {
		if p := a.parties[serverRole]; p.conn != nil {
			p.awaits = nil
			p.hasOutlasted = p.endLocked()
		}
	}
}
