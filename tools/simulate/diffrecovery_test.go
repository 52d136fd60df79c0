//go:build linux

package simulate

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// These are the promises of recovery, beside unsettled.
const (
	unserved  promise = "a client is not served after the last fault"
	unnoticed promise = "the end of a connection goes unnoticed"
)

// recoveryDeadline is the only bound on the time to recover. It is far above all times that the manual states.
const recoveryDeadline = 15 * minute

// lastFault returns when the last fault of a link or a gateway has ended.
func (w *world) lastFault() (end time.Duration) {
	for _, f := range read(w, &w.past) {
		end = max(end, f.end())
	}
	return end
}

// poll waits until done reports true, and reports false if that takes longer than recoveryDeadline.
func (w *world) poll(done func() bool) bool { return w.pollFor(recoveryDeadline, done) }

func (w *world) pollFor(limit time.Duration, done func() bool) bool {
	for begin := w.now(); !done(); time.Sleep(max(250*ms, (w.now()-begin)/8)) {
		if w.now()-begin > limit {
			return false
		}
	}
	return true
}

// awaitCalm returns once the faults are over, and each server that will ever work again does.
func (t *trial) awaitCalm() {
	t.w.pollFor(never, func() bool { return read(t.w, &t.w.pending) == 0 })
	for _, s := range t.Servers {
		t.w.sleepUntil(onlyIf(s.End < never, s.End+ms))
	}
}

// checkUp checks that the servers learn of the connections that have ended, and that each client is then served again.
func (t *trial) checkUp(actors []*actor) {
	t.awaitServers()
	var clients sync.WaitGroup
	for _, c := range actors {
		clients.Go(c.checkUp)
	}
	clients.Wait()
}

// awaitServers waits until the servers have their clients' last bytes, and know of the connections that have ended.
func (t *trial) awaitServers() {
	var waiting *party
	isInformed := func() bool {
		waiting = t.uninformedServer()
		return waiting == nil
	}
	if !t.w.poll(isInformed) {
		t.locked(func() { t.w.find(unnoticed, "the server in %v", waiting.attempt) })
	}
}

// checkUp repeats a short session with the servers that work, until one of them has confirmed its message.
func (c *actor) checkUp() {
	spec := &clientSpec{
		Site: c.Site, Dialect: c.Dialect, Will: c.Will, DialTimeout: minute, WelcomeTimeout: minute, Ending: saysByeAndWaits,
		Servers: slices.DeleteFunc(slices.Clone(c.clientSpec.Servers), func(n int) bool { return c.stations[n].End >= never }),
		Ends:    [2]habits{clientRole: {Count: 1, Size: minMessage, QoS: 1, Urgent: true}},
	}
	if len(spec.Servers) > 0 && !c.w.poll(func() bool { return c.newVisit(c.Sessions, spec).try() }) {
		c.w.find(unserved, "client %d", c.number)
	}
}

// uninformedServer returns a server's party that has yet to get its client's last bytes or to learn of its end, or nil.
func (t *trial) uninformedServer() *party {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.attempts {
		p := a.parties[serverRole]
		if p.endedAt != 0 {
			continue
		}
		failsLater := a.server.Failure != "" && a.server.At > t.w.now() // That excuses nothing if the run ends earlier.
		if owed, _ := p.peer().undelivered(); owed != nil && (!p.mayMiss() || failsLater && p.isRunning()) || p.isRunning() && p.mustLearnOfEnd() {
			return p
		}
	}
	return nil
}

// mustLearnOfEnd reports whether something tells a party that only listens of the end of its connection.
func (p *party) mustLearnOfEnd() bool {
	other := p.peer()
	// The gateway waits for a client that may be asleep. A reboot can also swallow a close, and TCP repeats no reset.
	isSilent := other.conn != nil && (other.fallsSilent() || other.progress.ending == 0 && other.machine.offAt != 0)
	if isSilent || !p.isSplit() || p.meetsFailure(never) {
		return false
	}
	stops := p.stops()
	crash := slices.IndexFunc(stops, func(s stop) bool { return !s.isClean })
	if crash < 0 {
		return true
	}
	// A gateway can reset only what it or its peer remembers, and not what another hub has opened from its own address.
	isForgotten := slices.ContainsFunc(stops, func(s stop) bool { return s.gateway != stops[crash].gateway })
	return !isForgotten && !(p.SpareHub && p.isRelayed())
}

// checkRecovery checks that no client has waited in vain on a connection after the last fault.
func (t *trial) checkRecovery() {
	for _, a := range t.attempts {
		if p := a.parties[clientRole]; p.why == givenUp && p.waitedSince >= t.w.lastFault() && p.mustLearnOfEnd() {
			t.w.find(unnoticed, "the client in %v", a)
		}
	}
}

// checkRelease checks that the gateways keep no connection for hosts that have ended theirs. Their sockets to the
// servers count only while areServersDone reports true.
func (w *world) checkRelease(areServersDone func() bool) {
	var found string
	var isIdle bool
	isReleased := func() bool {
		areDone := areServersDone()
		found, isIdle = "", areDone
		for _, s := range w.gateways() {
			countsSockets := areDone
			for _, p := range s.running().Status().Peers {
				switch {
				case p.Split == nil:
				case !p.Up: // Its connections and their resets wait for the end of what may be an outage.
					isIdle = false
					countsSockets = countsSockets && p.Split.Connections == 0
				case p.Split.Connections > 0:
					found += fmt.Sprintf("the %s has %d split connections with the %s; ", s.name, p.Split.Connections, p.Name)
				}
			}
			for _, remote := range read(w, &s.process).openConnections() {
				if remote.Addr().IsPrivate() && countsSockets {
					found += fmt.Sprintf("the %s has a connection to %v; ", s.name, remote)
				}
			}
		}
		return found == ""
	}
	if !w.poll(isReleased) {
		w.find(leftover, "%s", found)
	} else if isIdle {
		w.plan.draining = silentPeerWait // Nothing is left to deliver, and the last stop waits only so long for a silent peer.
	}
}

// areServersDone reports whether the servers have closed all their connections, or would answer for them with a reset.
func (t *trial) areServersDone() bool {
	isOff := slices.ContainsFunc(t.Servers, func(s serverSpec) bool { return s.Failure == powerFails && s.At > 0 })
	return !isOff && !t.anyRuns(func(*attempt) bool { return true })
}

// hasStuckServer reports whether a server that does not read has hung or died for good. A hub keeps the connection of
// the first kind, and TCP takes up to half an hour to notice the second.
func (t *trial) hasStuckServer() bool {
	pauses := slices.ContainsFunc(t.Clients, func(c clientSpec) bool { return c.Ends[serverRole].Busy > 0 })
	return slices.ContainsFunc(t.Servers, func(s serverSpec) bool {
		return s.End >= never && (s.Failure == processHangs || s.Failure == powerFails && s.At > 0 && pauses)
	})
}
