//go:build linux

package simulate

import (
	"io"
	"slices"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

// These are the promises of split mode about messages and wills.
const (
	late        promise = "a message is late"
	falseWill   promise = "a will without a reason"
	missingWill promise = "a will is late or missing"
	admitted    promise = "a forbidden connection was not reset"
	notSplit    promise = "a connection was not split"
)

// windows are the [split] table of the devices' gateway and of the broker's.
type windows struct {
	name            string
	window, confirm time.Duration
}

var (
	defaultWindows = windows{name: "default"}
	longWindows    = windows{"long", 10 * sec, 3 * sec}
)

const (
	urgentTopic = "alarm/fire"
	heartbeat   = minute // heartbeat is the default.
	// minReveal is how long the loss of a message that nobody awaits may stay unnoticed, or two windows.
	minReveal = 10 * sec
)

// A splitPlan adds devices to a plan whose gateways are in split mode.
type splitPlan struct {
	*plan
	windows
	devices []device
	// slack is how long anything may take beyond its window, or beyond a fault that cuts the path.
	slack time.Duration
	// lossless is set if no datagram is lost. Messages at QoS 0 then get no extra time for the detection
	// of a loss.
	lossless bool
	during   func(*world) // during runs beside the devices, if it is set.

	connections []*connection // connections has the records once the plan has run.
	past        []fault       // past has the faults as they happened.
	worst       time.Duration // worst is the largest part of slack that the run has needed.
}

// build returns the plan to simulate.
func (p *splitPlan) build() *plan {
	p.split = &config.Split{Urgent: []string{"alarm/#"}}
	if p.window > 0 {
		must(p.split.Window.UnmarshalText([]byte(p.window.String())))
		must(p.split.ConfirmWindow.UnmarshalText([]byte(p.confirm.String())))
	}
	p.script = func(w *world) {
		listener := w.sites[p.broker].hosts.listen(ports[tunnel.ClassMessages], func(io.Closer) {})
		defer listener.Close()
		go w.runBroker(listener)
		var running sync.WaitGroup
		for i := range p.devices {
			running.Go(func() { w.runDevice(&p.devices[i]) })
		}
		if p.during != nil {
			p.during(w)
		}
		running.Wait()
		w.watch(recoveryLimit, func() bool { return read(w, &w.pending) == 0 })
		// The gateways must forget every connection, whatever has happened to it.
		w.await("the gateways to close all split connections", recoveryLimit, func() bool {
			return !slices.ContainsFunc(w.gateways(), func(s *site) bool { return s.status().Split.Connections > 0 })
		})
		w.watch(recoveryLimit, func() (closed bool) {
			w.locked(func() {
				closed = !slices.ContainsFunc(w.connections, func(c *connection) bool { return c.acceptedAt != 0 && c.closedAt == 0 })
			})
			return closed
		})
		var opened uint64
		for _, s := range w.gateways() {
			opened = max(opened, s.status().Split.Opened)
		}
		w.locked(func() { p.judgeLocked(w, int(opened)) })
	}
	return p.plan
}

// of returns the records of a device's connections.
func (p *splitPlan) of(name string) []*connection {
	return slices.DeleteFunc(slices.Clone(p.connections), func(c *connection) bool { return c.name != name })
}

func (p *splitPlan) judgeLocked(w *world, opened int) {
	p.connections, p.past = w.connections, w.past
	if opened < len(p.connections) && !slices.ContainsFunc(p.past, fault.losesState) {
		w.findLocked(notSplit, "%d of %d were", opened, len(p.connections))
	}
	for _, c := range p.connections {
		if c.refused {
			w.findLocked(admitted, "%v: accepted at %v, and the client saw %v at %v", c, c.acceptedAt, c.failure, c.endedAt)
			continue
		}
		i := slices.IndexFunc(p.past, func(f fault) bool { return p.breaks(f, c) })
		if i < 0 {
			p.judgeIntactLocked(w, c)
		} else {
			p.judgeBrokenLocked(w, c, p.past[i])
		}
	}
	for _, d := range p.devices {
		if slices.ContainsFunc(p.past, func(f fault) bool { return !f.mild && f.end()+2*d.keepalive > d.until }) {
			continue // The device may have had no time to recover.
		}
		if d.refused && d.refusals == 0 {
			w.findLocked(admitted, "no connection of %s was refused", d.name)
		}
		if all := p.of(d.name); !d.refused && !slices.ContainsFunc(all, func(c *connection) bool { return c.failure == nil }) {
			w.findLocked(broken, "none of the %d connections of %s worked", len(all), d.name)
		}
	}
}

func (f fault) end() time.Duration { return f.at + f.length }

// losesState reports whether a gateway forgets its connections.
func (f fault) losesState() bool { return f.process && !f.outage }

// cuts reports whether a fault may leave no path, alone or with another one.
func (p *splitPlan) cuts(f fault) bool {
	return f.cuts || f.blocks != "" && !slices.ContainsFunc(p.carriers, func(carrier string) bool {
		return !slices.ContainsFunc(p.past, func(o fault) bool { return o.blocks == carrier && o.at < f.end() && f.at < o.end() })
	})
}

// breaks reports whether a fault is a reason for a connection to fail. The gateways must hide an
// outage that is shorter than half a heartbeat from an idle connection. One with messages must survive
// for its keepalive, as on a plain link. A stopped gateway cannot answer pings.
func (p *splitPlan) breaks(f fault, c *connection) bool {
	survivable := heartbeat / 2
	if c.every > 0 {
		survivable = min(survivable, c.keepalive)
	}
	if !f.process && !(p.cuts(f) && f.length > survivable) || c.closedAt != 0 && max(c.closedAt, c.endedAt) < f.at {
		return false
	}
	return c.began < f.end()+p.slack && (!f.losesState() || c.acceptedAt < f.end())
}

// inTime reports whether something that was due at one time happened soon enough at another.
func (p *splitPlan) inTime(due, at time.Duration) bool {
	due = p.afterFaults(due)
	p.worst = max(p.worst, at-due)
	return at <= due+p.slack
}

// afterFaults postpones a time to the end of the faults that can hold up what is sent then.
func (p *splitPlan) afterFaults(due time.Duration) time.Duration {
	for _, f := range p.past {
		if (p.cuts(f) || f.name == "slow-reader") && f.at <= due+p.slack {
			due = max(due, f.end())
		}
	}
	return due
}

// allowance returns how long a device's message may be held, and how long its loss may stay unnoticed.
func (p *splitPlan) allowance(d *device) time.Duration {
	switch {
	case d.topic == urgentTopic:
		return 0
	case d.qos > 0:
		return p.confirm
	case p.lossless:
		return p.window
	}
	return p.window + max(minReveal, 2*p.window)
}

// judgeIntactLocked judges a connection that no fault was allowed to break.
func (p *splitPlan) judgeIntactLocked(w *world, c *connection) {
	if c.failure != nil {
		w.findLocked(broken, "%v at %v: %v", c, c.endedAt, c.failure)
		return
	}
	// A broker may publish while the client's end is under way, and those messages are lost.
	if due := len(c.sentAt); len(c.receivedAt) < due && (!c.down || c.sentAt[len(c.receivedAt)] < c.endedAt) {
		w.findLocked(lost, "%v: %d of %d received", c, len(c.receivedAt), due)
	}
	for i, at := range c.receivedAt[:min(len(c.receivedAt), len(c.sentAt))] {
		if !p.inTime(c.sentAt[i]+p.allowance(c.device), at) {
			w.findLocked(late, "%v: message %d was sent at %v and arrived at %v", c, i, c.sentAt[i], at)
		}
		if i < len(c.ackedAt) && !p.inTime(at, c.ackedAt[i]) {
			w.findLocked(late, "%v: PUBACK %d was sent at %v and arrived at %v", c, i, at, c.ackedAt[i])
		}
	}
	due, pingedFor := c.endedAt, time.Duration(0)
	if c.ending == goesSilent { // The hub pings until it hears that the client is overdue.
		due = c.lastSent + c.keepalive*3/2
		pingedFor = p.afterFaults(c.lastSent+punctualUntil(c.keepalive)) - c.lastSent
	}
	switch {
	case c.ending == disconnects && c.cause != nil, c.closedAt != 0 && c.closedAt < due:
		w.findLocked(falseWill, "%v, which ends by %s at %v: closed at %v: %v", c, c.ending, due, c.closedAt, c.cause)
	case c.closedAt == 0, c.ending != disconnects && (c.cause == nil || !p.inTime(due+pingedFor, c.closedAt)):
		w.findLocked(missingWill, "%v, which ends by %s at %v: closed at %v: %v", c, c.ending, due, c.closedAt, c.cause)
	}
}

// judgeBrokenLocked judges a connection that a fault may have broken. Both hosts must then notice.
func (p *splitPlan) judgeBrokenLocked(w *world, c *connection, f fault) {
	clean := f.name == "restart" && !slices.ContainsFunc(p.past, func(o fault) bool { return o != f && !o.mild && o.at < f.end() })
	if n := len(c.receivedAt); clean && n < len(c.sentAt) && c.sentAt[n] < min(f.at, c.endedAt) {
		w.findLocked(lost, "%v: message %d, sent at %v, was lost in a clean stop", c, n, c.sentAt[n])
	}
	if c.acceptedAt == 0 {
		return
	}
	// The hub pings for a client until it hears of its end, or for 1.5 heartbeats after the link fails.
	due := max(c.endedAt, c.acceptedAt, f.end()) + 3*c.keepalive/2
	if c.acceptedAt < f.at {
		due = min(due, f.at+3*heartbeat/2+3*c.keepalive/2)
	}
	if c.failure == nil {
		due = max(due, c.endedAt+3*c.keepalive/2+heartbeat/2)
	}
	if c.closedAt == 0 || c.closedAt > due+p.slack {
		w.findLocked(missingWill, "%v, which the client ended at %v (%v): closed at %v", c, c.endedAt, c.failure, c.closedAt)
	}
}

// punctualUntil returns the silence after which a client that has never been late is overdue.
func punctualUntil(keepalive time.Duration) time.Duration {
	if keepalive > 10*sec {
		return keepalive + 5500*ms
	}
	return keepalive + 1500*ms
}
