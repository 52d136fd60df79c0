//go:build linux

package simulate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"sheaf/engine/config"
)

// A trial is one run of a scenario, over a plain link or in split mode.
type trial struct {
	*scenario
	// shift moves the link's faults and the servers' failures.
	shift time.Duration

	w        *world
	lans     [2]*lan
	stations []*station
	past     []fault // past has the faults as they happened, once the trial has run.

	mu sync.Mutex // mu guards the record and the hosts' programs. It is not held during calls into TCP.
	record
}

// aftermath is how long a trial lasts after the last session, so that the servers can notice its end.
const aftermath = 4 * minute

func (t *trial) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

// plainPlan returns the plan of the n-th run over a plain link. A gateway's stop becomes a blackout,
// as if a router rebooted.
func (t *trial) plainPlan(n int) *plan {
	p := t.basePlan()
	p.plain, p.seed = true, t.seed+uint64(n)<<32 // Each run loses other packets.
	for i := range p.faults {
		f := &p.faults[i]
		f.at += t.shift
		if f.process {
			f.kind = kindNamed("blackout")
		}
	}
	return p
}

func (t *trial) splitPlan() *plan {
	p := t.basePlan()
	p.draining = 30 * sec
	p.split = &config.Split{Urgent: []string{"alarm/#", "alarm.>"}}
	if t.window > 0 {
		must(p.split.Window.UnmarshalText([]byte(t.window.String())))
		must(p.split.ConfirmWindow.UnmarshalText([]byte(t.confirm.String())))
	}
	return p
}

func (t *trial) basePlan() *plan {
	return &plan{seed: t.seed, link: t.link, carriers: []string{t.carrier}, faults: slices.Clone(t.faults), ownBroker: true, script: t.run}
}

func (t *trial) run(w *world) {
	t.w, t.lans = w, [2]*lan{newLAN(w.sites[0]), newLAN(w.sites[1])}
	w.note("RUN with the plain link: %v, shifted by %v", w.plan.plain, t.shift)
	t.expectations, t.failures = map[subject]*event{}, map[subject]*event{}
	ctx, stopServers := context.WithCancel(w.ctx)
	var servers, clients sync.WaitGroup
	for _, spec := range t.servers {
		s := &station{t, spec}
		if s.At > 0 {
			s.At, s.End = s.At+t.shift, s.End+t.shift
		}
		t.stations = append(t.stations, s)
		servers.Go(func() { s.run(ctx) })
	}
	var actors []*actor
	for i := range t.clients {
		c := &actor{trial: t, clientSpec: &t.clients[i], number: i}
		actors = append(actors, c)
		clients.Go(c.run)
	}
	for _, f := range w.plan.faults {
		if f.process {
			clients.Go(func() { t.expectResets(f) })
		}
	}
	clients.Wait()
	time.Sleep(aftermath)

	for _, s := range w.gateways() {
		if split := s.status().Split; !split.Active || split.Overflowed > 0 {
			w.find(notSplit, "the %s has %+v", s.name, *split)
		}
	}
	t.past = read(w, &w.past)
	t.locked(t.finishLocked)
	stopServers()
	servers.Wait()
	for _, c := range actors {
		c.device.powerOff()
	}
}

// expectResets expects both ends of each connection to notice that a gateway has stopped.
func (t *trial) expectResets(f fault) {
	t.w.sleepUntil(f.at - time.Nanosecond)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.attempts {
		if !slices.ContainsFunc(a.parties[:], func(p *party) bool { return p.conn == nil || p.endedAt != 0 }) {
			for _, p := range a.parties {
				p.announceLocked(reset, fmt.Sprintf("in session %d that the %s's gateway has stopped", a.index, siteNames[f.site]))
			}
		}
	}
}

// finishLocked stops the programs that still run, which have then waited for as long as they could.
// It drops the expectations of pdus that were never written.
func (t *trial) finishLocked() {
	maps.DeleteFunc(t.expectations, func(_ subject, e *event) bool { return e.unwritten })
	for _, a := range t.attempts {
		if p := a.parties[serverRole]; p.conn != nil {
			p.awaits = nil
			p.endLocked(true)
		}
	}
}
