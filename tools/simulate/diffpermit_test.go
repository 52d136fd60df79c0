//go:build linux

package simulate

import (
	"cmp"
	"math/bits"
	"slices"
	"time"
)

// A permission is a way in which split mode may differ from a plain link.
type permission struct {
	name string
	// grant returns how much of a difference's excess the permission explains. To explain a failure,
	// or an expectation that is never met, it returns never.
	grant func(*difference) time.Duration
}

// permitted lists all permitted differences. A new one also belongs in docs/split.md.
var permitted = []permission{
	{"latency", grantLatency},
	{"windows", grantWindow},
	{"backlog", grantBacklog},
	{"loss", grantLoss},
	{"outage", grantOutage},
	{"trusted server", grantTrust},
	{"watched server", grantWatch},
	{"dead host", grantDeadHost},
	{"gateway stop", grantStop},
	{"running ahead", grantRunningAhead},
	{"early reconnect", grantEarlyReconnect},
}

// onlyIf returns the grant if it applies, and otherwise zero.
func onlyIf(applies bool, grant time.Duration) time.Duration {
	if applies {
		return grant
	}
	return 0
}

// Anything may take one round trip and the gateways' own batching longer. A reset comes no sooner
// than 250 ms after the last bytes, and the client's next connection waits for it.
func grantLatency(d *difference) time.Duration {
	return 100*ms + d.link.RTT() + d.link.TransmissionTime(500) + onlyIf(d.isEnd || d.category == setUp, 250*ms)
}

// A message may wait for its window. If the link fails meanwhile, and a host gives the connection up
// during that outage, the message is lost like those that were sent after it.
func grantWindow(d *difference) time.Duration {
	window := d.longestWait()
	isCutOff := slices.ContainsFunc(d.past, func(f fault) bool {
		wasWaiting := !f.process && d.began < f.at && f.at < d.began+window
		return wasWaiting && slices.ContainsFunc(d.attempt.parties[:], func(p *party) bool {
			return p.why != "" && f.at < p.endedAt && p.endedAt < d.resumed(f)
		})
	})
	return window + onlyIf(isCutOff, never)
}

// longestWait returns the window that applies to the event, or zero.
func (d *difference) longestWait() time.Duration {
	switch d.category {
	case unconfirmed:
		return d.window
	case confirmed:
		return d.confirm
	}
	return 0
}

// The messages that are under way together share the link in another order, and reach a slow reader
// closer together. A connection's credit doubles with each round trip, as a TCP window does.
func grantBacklog(d *difference) (grant time.Duration) {
	var all, own int
	for _, e := range d.expectations {
		if e.size == 0 || e.began > d.until() || e.until()+onlyIf(e.ended == 0, d.link.TransmissionTime(d.link.Queue)) < d.began {
			continue
		}
		all += e.size
		if e.attempt.actor == d.attempt.actor {
			own += e.size
			grant += onlyIf(e.size >= minMessage, e.observer.habits().ReadPause)
		}
	}
	return grant + d.link.TransmissionTime(all*5/4) + time.Duration(bits.Len(uint(own/5000)))*d.link.RTT()
}

// A loss is repaired within a few round trips, or later if nobody waits for the message.
func grantLoss(d *difference) time.Duration {
	repair := 2*sec + 10*d.link.RTT() + d.link.TransmissionTime(2*d.link.Queue)
	return onlyIf(d.link.Loss > 0, repair+onlyIf(d.category == unconfirmed, max(minReveal, 2*d.window)))
}

// resumed returns by when the gateways carry traffic again after a fault.
func (t *trial) resumed(f fault) time.Duration {
	return f.end() + 3*sec + f.length/4 + 10*t.link.RTT() + t.link.TransmissionTime(10e3)
}

// After an outage, the gateways need a moment to reconnect.
func grantOutage(d *difference) time.Duration {
	for _, f := range d.past {
		if d.began < d.resumed(f) && d.until() > f.at {
			return d.resumed(f) - d.began
		}
	}
	return 0
}

// A server that accepted its last connection is trusted to accept the next. If it or the link has
// failed since, that connection succeeds and fails afterwards.
func grantTrust(d *difference) time.Duration {
	isAboutSetUp := d.category == setUp || d.category == falseAccept || d.attempt.welcomed == 0
	return onlyIf(isAboutSetUp && d.category != ghost && d.visitHas((*attempt).isMisled), never)
}

// isMisled reports whether an attempt was among the first since its server or the link failed, after
// the server had accepted a connection.
func (a *attempt) isMisled() bool {
	var failedAt []time.Duration
	arrival := a.began + a.link.RTT() + 100*ms
	if s := a.server; s.Failure != "" && a.began < s.End && s.At < arrival {
		failedAt = append(failedAt, s.At)
	}
	for _, f := range a.past {
		if a.began < a.resumed(f) && f.at < arrival {
			failedAt = append(failedAt, f.at)
		}
	}
	anyEarlier := func(from, to time.Duration) bool {
		return slices.ContainsFunc(a.attempts, func(b *attempt) bool {
			return b.addrs[serverRole] == a.addrs[serverRole] && b != a && b.connected != 0 && from <= b.began && b.began < to
		})
	}
	// The gateway waits for two measured round trips, and each may include a full packet.
	overdue := 600*ms + 3*a.link.RTT() + a.link.TransmissionTime(2*linkMTU)
	return a.connected != 0 && slices.ContainsFunc(failedAt, func(at time.Duration) bool {
		return anyEarlier(0, at) && !anyEarlier(at, a.began-overdue)
	})
}

// While a server keeps failing a client, the site answers in its place. The client sees the server's return
// only after the hub's next probe, so it can need a further attempt.
func grantWatch(d *difference) time.Duration {
	if !d.visitHas((*attempt).missesReturn) {
		return 0
	}
	nextAttempt := d.attempt.watchLag() + d.attempt.Retry + onlyIf(d.attempt.server.Failure == powerFails, d.attempt.DialTimeout)
	return onlyIf(d.category == dialFailed, never) + onlyIf(d.category == setUp, nextAttempt)
}

// watchLag returns how long the site may take to learn that the attempt's server is back.
func (a *attempt) watchLag() time.Duration {
	return sec + onlyIf(a.server.Failure == powerFails, sec) + a.link.RTT() + a.link.TransmissionTime(500)
}

// missesReturn reports whether an attempt was made just as its server returned, by a client that this server
// had failed at least three times, beginning at least 5 s earlier.
func (a *attempt) missesReturn() bool {
	failed := slices.DeleteFunc(slices.Clone(a.attempts[:a.serial]), func(b *attempt) bool {
		return b.actor != a.actor || b.server != a.server || b.accepted != 0
	})
	isWatched := len(failed) >= 3 && a.began-failed[0].began >= 5*sec
	ended := cmp.Or(a.connected, a.parties[clientRole].endedAt)
	return isWatched && a.server.Failure != "" && a.began < a.server.End+a.watchLag() && ended > a.server.End-a.link.RTT()
}

// A host that falls silent is noticed up to a minute later. An MQTT client may be silent for as
// long as its own keepalive allows.
func grantDeadHost(d *difference) time.Duration {
	if d.category != death {
		return 0
	}
	return max(minute, onlyIf(isMQTT(d.attempt.Dialect) && d.observer.role == serverRole, d.attempt.Keepalive*3/2))
}

// A gateway that stops ends its connections, and both hosts learn of that once it is back. A crash
// also loses what was under way.
func grantStop(d *difference) time.Duration {
	for _, f := range d.past {
		isHit := func(a *attempt) bool {
			return a.began < d.resumed(f) && slices.ContainsFunc(a.parties[:], func(p *party) bool { return p.endedAt == 0 || p.endedAt > f.at })
		}
		isDrained := f.name == "restart" && d.size > 0 && d.began < f.at-d.link.RTT() && d.attempt.accepted != 0
		if f.process && d.category != reset && d.until() > f.at && !isDrained && d.visitHas(isHit) {
			return never
		}
	}
	return 0
}

// A TCP ACK comes from the gateway, so a client can leave long before its bytes have crossed. Its next
// connection waits for them, even if that takes longer than its timeout.
func grantRunningAhead(d *difference) time.Duration {
	if d.category != dialFailed && d.category != setUpFailed && d.category != setUp {
		return 0
	}
	return onlyIf(d.visitHas(func(a *attempt) bool {
		end := a.parties[clientRole].endedAt
		var bytes int
		for _, e := range d.expectations {
			if e.attempt.actor != a.actor || e.attempt.serial >= a.serial || e.size == 0 || e.ended < a.began {
				continue
			}
			if e.attempt.accepted > a.began && e.attempt.isMisled() {
				return true
			}
			bytes += e.size
		}
		return a.welcomed == 0 && bytes > 0 && 2*d.link.TransmissionTime(bytes) > end-a.began
	}), never)
}

// A client's next connection can reach the broker sooner than over TCP. It waits for a slow broker to
// read the previous connection only if the client closed that one, and not if it reset it.
func grantEarlyReconnect(d *difference) time.Duration {
	a := d.attempt
	return onlyIf(d.size > 0 && !a.Ending.waits() && a.Ends[serverRole].ReadPause > 0 && a.parties[serverRole].why == takenOver, never)
}
