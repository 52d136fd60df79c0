package split

import (
	"context"
	"iter"
	"net/netip"
	"time"

	"sheaf/engine/split/conncore"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/carryover"
)

const (
	// Drain waits for minDrain plus drainTrips round trips. Each time a backlog makes progress, it waits for another
	// drainStallTimeout or drainTrips round trips, whichever is longer. It never takes longer than MaxDrain.
	minDrain, MaxDrain = 1500 * time.Millisecond, 30 * time.Second
	drainTrips         = 8
	drainStallTimeout  = 5 * time.Second
	// epochTimeout is how long a drain waits for the successor of an epoch that has ended. The peer may have crashed.
	epochTimeout = 10 * time.Second
	// calmRounds is how many flushes in a row must find the peer without a backlog. One is not enough,
	// because the peer's streams can be empty for a moment while their hosts still have more to send.
	calmRounds = 3
	// slowestLink is 4.8 kbit/s in bytes per second. A drain does not know the link's rate, and assumes this one.
	slowestLink = 600
	// maxRestartFlush is how long a restart waits for the messages that are held. What has not crossed by then is saved.
	maxRestartFlush = 2 * time.Second
)

// A drain is one call of [Peer.Drain]. Its methods are called with the peer's lock held.
type drain struct {
	peer            *Peer
	isKept          func(*conn) bool // isKept selects the connections that stay open. It may be nil.
	deadline, limit time.Duration    // The deadline can move up to the limit.
	hadEpoch        bool             // hadEpoch is set if an epoch was running at the previous reading.
	epochDeadline   time.Duration    // epochDeadline is when the wait for the next epoch ends.
	closing         bool             // closing is set once the connections have been shut down.
	// These fields hold the previous readings, to detect progress: the bytes received from the peer, the bytes that it
	// has not acknowledged, and the progress of each connection with a backlog.
	arrived        uint64
	unacknowledged int
	progress       map[*conn]int64

	// A round lasts from a flush until its acknowledgement.
	inRound     bool
	roundAt     time.Duration
	beforeRound stream.Arrivals
	watch       roundWatch
	calm        int // calm counts the last rounds that found the peer without a backlog, up to calmRounds.
	// longestRound includes the delay of the link's queue, which the link's round trip may not reflect yet.
	// An unanswered round counts up to the last arrival of the peer's bytes.
	longestRound time.Duration
	isAnswered   bool // isAnswered is set once a round has ended.
}

// Stop makes the proxy take no new connection, because the gateway stops. Otherwise a client that reconnects
// while another peer is still draining would get a connection that [hosttcp.Terminator.Close] resets.
func (x *Proxy) Stop() { x.stopping.Store(true) }

// isDraining reports whether new connections must wait. The caller holds mu.
func (p *Peer) isDraining() bool { return p.link.Drains > 0 || p.proxy.stopping.Load() }

// Drain closes the peer's connections gracefully, because the gateway stops or disconnects the peer.
// Both gateways send the messages that they hold, and then the connections are closed.
// Drain returns when the peer and the hosts have acknowledged that, or at its deadline.
func (p *Peer) Drain() { p.drain(nil, MaxDrain) }

// Settle is like Drain for a gateway that restarts, and keeps the connections that are among the parts. It does not
// keep one whose host is among the lost ones, which are given with the addresses of that host and the other.
// The held messages are sent in any case, because the next process may fail to start.
func (p *Peer) Settle(parts map[carryover.Part]bool, lost map[[2]netip.AddrPort]bool) {
	p.drain(func(c *conn) bool {
		key := c.stream.Key()
		return parts[connPart{c}] && !lost[[2]netip.AddrPort{key.Local, p.remoteOf(key)}]
	}, MaxDrain)
}

// DrainOnly is like Drain for the connections that are among the parts, and takes no longer than the limit.
func (p *Peer) DrainOnly(parts map[carryover.Part]bool, limit time.Duration) {
	isKept := func(c *conn) bool { return !parts[connPart{c}] }
	p.mu.Lock()
	hasNone := (&drain{peer: p, isKept: isKept}).hasNone()
	p.mu.Unlock()

	if !hasNone {
		p.drain(isKept, limit)
	}
}

// KeepsAll reports whether all of the peer's connections are among the parts.
func (p *Peer) KeepsAll(parts map[carryover.Part]bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := drain{peer: p, isKept: func(c *conn) bool { return parts[connPart{c}] }}
	return d.hasNone()
}

func (p *Peer) drain(isKept func(*conn) bool, limit time.Duration) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link.Session.Len() == 0 && len(p.conns) == 0 {
		return
	}
	p.link.Drains++
	defer p.endDrain()
	p.clients.unblocked.send()
	timeout := min(minDrain+drainTrips*p.link.RTT, limit)
	d := drain{
		peer: p, isKept: isKept, deadline: p.now() + timeout, limit: p.now() + limit, progress: make(map[*conn]int64),
	}
	d.arrived = p.link.Session.Arrivals().Bytes
	d.hadEpoch = p.wakeWriter != nil
	if isKept != nil && d.hasNone() {
		d.deadline = p.now() + maxRestartFlush
		d.limit = d.deadline
		d.flush(0, d.relayed)
		return
	}

	// The hosts may answer the messages that they receive, so the flushes are repeated until one delivers nothing.
	for before := p.link.Counts.Delivered; d.flush(timeout/3, d.relayed); before = p.link.Counts.Delivered {
		if d.isPeerCaughtUp() && p.link.Counts.Delivered == before {
			break
		}
	}
	d.closing = true
	for c := range d.conns() {
		c.core.Stop(p.now(), d.mayLackBytes(c))
	}
	d.flush(0, d.hasNone)
}

// conns visits the connections that the drain closes.
func (d *drain) conns() iter.Seq[*conn] {
	return func(yield func(*conn) bool) {
		for _, c := range d.peer.conns {
			isKept := d.isKept != nil && d.isKept(c)
			if !isKept && !yield(c) {
				return
			}
		}
	}
}

// hasNone reports whether no connection is left for the drain to close.
func (d *drain) hasNone() bool {
	return d.all(func(*conncore.Conn) bool { return false })
}

// RenewOffer calls renew, which ends the epoch so that the next one makes a changed offer. If split mode is now off,
// a drain in the background comes first. Any drain postpones the call, because a new epoch may lack split mode.
func (p *Peer) RenewOffer(renew func()) {
	p.mu.Lock()
	isOff := !p.Enabled()
	if isOff {
		p.link.Drains++ // The drain counts from now, although its goroutine has yet to start.
		go func() {
			p.Drain()
			p.mu.Lock()
			defer p.mu.Unlock()
			p.endDrain()
		}()
	}
	isPostponed := p.link.Drains > 0
	if isPostponed {
		p.afterDrains = renew
	}
	p.mu.Unlock()
	if !isPostponed {
		renew()
	}
}

// endDrain records that a drain has ended. The caller holds mu.
func (p *Peer) endDrain() {
	p.link.Drains--
	if p.link.Drains == 0 && p.afterDrains != nil {
		go p.afterDrains()
		p.afterDrains = nil
	}
}

// stallTimeout returns how long the drain waits for a backlog that makes no progress. It must outlast the
// retransmission timeout of a tunnel over TCP, which grows with the link's queue.
func (d *drain) stallTimeout() time.Duration {
	return max(drainStallTimeout, drainTrips*max(d.peer.link.RTT, d.longestRound))
}

// backlogTimeout returns how long a sign of a backlog at the peer stays valid.
// It is half of the stall timeout, which leaves time for the flushes that confirm that the backlog is gone.
func (d *drain) backlogTimeout() time.Duration { return d.stallTimeout() / 2 }

// isPeerCaughtUp reports whether everything has arrived that the peer's hosts sent before the drain began.
// Bytes that they send later do not prolong the drain.
func (d *drain) isPeerCaughtUp() bool { return d.calm == calmRounds }

// mayLackBytes reports whether the peer may still hold bytes of a connection.
// Only an answer to a flush can rule that out.
func (d *drain) mayLackBytes(c *conn) bool {
	if !d.isAnswered {
		return !c.stream.PeerClosed()
	}
	return c.core.PeerHasMore(d.backlogTimeout())
}

// beginRound asks the peer for everything that it holds.
func (d *drain) beginRound() {
	p := d.peer
	d.inRound = true
	d.roundAt = p.now()
	d.beforeRound = p.link.Session.Arrivals()
	d.watch = newRoundWatch(p.now(), p.link.Session.Backlog())
	p.link.Session.Flush(p.now())
}

// endRound infers from the peer's answer to a flush whether the peer still has a backlog.
func (d *drain) endRound() {
	d.inRound = false
	d.isAnswered = true
	d.longestRound = max(d.longestRound, d.peer.now()-d.roundAt)
	arrivals := d.peer.link.Session.Arrivals()
	backlogTimeout := d.backlogTimeout()
	hasMore := !d.all(func(c *conncore.Conn) bool { return !c.PeerHasMore(backlogTimeout) })
	lacksMemory := arrivals.Flushes != d.beforeRound.Flushes && arrivals.CutAt > d.roundAt
	hadBacklog := arrivals.CutAt != 0 && d.peer.now() < arrivals.CutAt+backlogTimeout
	switch {
	case d.isPeerCaughtUp():
	case hasMore, lacksMemory:
		d.calm = 0
	case arrivals.Bytes == d.beforeRound.Bytes && !hadBacklog:
		d.calm = calmRounds
	default:
		d.calm++
	}
}

// relayed reports whether no connection holds bytes, either for its host or for its stream.
func (d *drain) relayed() bool {
	return d.all(func(c *conncore.Conn) bool { return !c.HoldsBytes() })
}

// all reports whether a condition holds for every connection that the drain closes.
func (d *drain) all(holds func(*conncore.Conn) bool) bool {
	for c := range d.conns() {
		if !holds(c.core) {
			return false
		}
	}
	return true
}

// flush makes both ends send their waiting bytes, and waits until those are acknowledged and done returns true.
// It returns false if that has not happened at the deadline minus reserve, or cannot happen any more.
// The peer's lock is released meanwhile.
func (d *drain) flush(reserve time.Duration, done func() bool) bool {
	p := d.peer
	d.beginRound()
	d.stepAll()
	for {
		// The frame that acknowledges a flush also carries the bytes that the peer has held.
		hasAnswer := !p.link.Session.Flushing() && !p.isMidFrame
		if hasAnswer && d.inRound {
			d.endRound()
		}
		d.followBacklog(p.now(), reserve)
		d.followTunnel(p.now(), reserve)
		if hasAnswer && p.link.Session.Settled() && done() {
			return true
		}
		if hasAnswer && !p.link.Session.Settled() { // Later frames may not have asked for an acknowledgement.
			d.beginRound()
			p.update(p.now())
		}
		// Once the peer is absent, waiting helps only if a host has yet to acknowledge bytes.
		d.followEpoch()
		awaitsEpoch := !d.hadEpoch && p.now() < d.epochDeadline
		isAbsent := !d.hadEpoch && !awaitsEpoch
		isFutile := isAbsent && d.all((*conncore.Conn).HostHasAll)
		if p.now() >= d.deadline-reserve || isFutile {
			return false
		}
		wakeAt := d.deadline - reserve
		if awaitsEpoch {
			wakeAt = min(wakeAt, d.epochDeadline)
		}
		wakesForSample := d.watchesTunnel() && d.watch.dueAt < wakeAt
		if wakesForSample {
			wakeAt = d.watch.dueAt
		}
		ctx, cancel := context.WithTimeout(context.Background(), wakeAt-p.now())
		p.await(ctx, p.changed.next())
		if ctx.Err() != nil && !wakesForSample { // A host's partial progress causes no event.
			d.stepAll()
		}
		cancel()
	}
}

// followEpoch notices an epoch that has ended during the drain. Over TCP, the next one follows at once after a gap.
// A peer that has shut down has lost its streams, so waiting for its return would deliver nothing.
func (d *drain) followEpoch() {
	hasEpoch := d.peer.wakeWriter != nil
	if d.hadEpoch && !hasEpoch && !d.peer.hasShutDown {
		d.epochDeadline = d.peer.now() + epochTimeout
	}
	d.hadEpoch = hasEpoch
}

// stepAll steps every connection. During a drain, each step also reads the state of the host's connection.
func (d *drain) stepAll() {
	for _, c := range d.peer.conns {
		c.wake()
	}
	d.peer.update(d.peer.now())
}

// countsBytesInFlight reports whether ordinary bytes in flight count as progress. They do so only until the peer has
// caught up, and again once the connections have been shut down. Steady traffic therefore does not delay a stop while
// the peer answers.
func (d *drain) countsBytesInFlight() bool {
	return d.peer.wakeWriter != nil && (d.closing || !d.isPeerCaughtUp())
}

func (d *drain) watchesTunnel() bool {
	return d.inRound && d.countsBytesInFlight() && d.peer.cfg.Received != nil
}

// followTunnel postpones the deadline if the tunnel has carried a part of what precedes the peer's answer.
func (d *drain) followTunnel(now, reserve time.Duration) {
	if !d.watchesTunnel() || now < d.watch.dueAt {
		return
	}
	if movedAt, hasMoved := d.watch.sample(now, d.peer.cfg.Received()); hasMoved {
		d.longestRound = max(d.longestRound, movedAt-d.roundAt)
		d.postpone(movedAt + reserve)
	}
}

// followBacklog postpones the deadline if a backlog has made progress. If only this end's frames are lost, the peer's
// traffic looks like a backlog ahead of its answer, and the drain lasts until its limit.
func (d *drain) followBacklog(now, reserve time.Duration) {
	p := d.peer
	moved := false
	arrivals := p.link.Session.Arrivals()
	awaitsPeer := !d.closing && !d.isPeerCaughtUp()
	if awaitsPeer && arrivals.CutAt != 0 {
		d.postpone(arrivals.CutAt + reserve)
	}
	if awaitsPeer && d.inRound && arrivals.Bytes != d.arrived { // The peer's answer waits behind these bytes.
		d.longestRound = max(d.longestRound, now-d.roundAt)
		d.postpone(now + reserve)
	}
	d.arrived = arrivals.Bytes
	// The answer may be delayed by a queue that the measured round trip does not reflect yet.
	if awaitsPeer && d.inRound && now >= d.deadline-reserve {
		d.postpone(d.roundAt + reserve)
	}
	if d.countsBytesInFlight() {
		bytes := p.link.Session.Backlog()
		moved = bytes > 0 && bytes < d.unacknowledged
		d.unacknowledged = bytes
	}
	for c := range d.conns() {
		waitsForHost, isBlocked := c.core.Backlog(now)
		waitsForLink := isBlocked && p.wakeWriter != nil
		if !waitsForHost && !waitsForLink {
			continue
		}
		before, known := d.progress[c]
		acknowledged := c.stream.Written() - int64(c.stream.Unacknowledged()) // On a slow link, credit comes rarely.
		d.progress[c] = c.core.Progress() + acknowledged
		// A slow reader opens its window in large steps, and the peer returns credit in the same way.
		// The first reading therefore counts as progress, so that there is time for the first step.
		if known && d.progress[c] == before {
			continue
		}
		// The peer's answer can wait behind all the bytes that are in the link's queue.
		queueTime := slowestLinkTime(c.stream.Unacknowledged())
		d.postpone(now + reserve + max(0, queueTime-d.stallTimeout()))
	}
	if moved {
		d.postpone(now + reserve)
	}
}

// postpone extends the deadline to one stall timeout after movedAt, but not beyond the limit.
func (d *drain) postpone(movedAt time.Duration) {
	d.deadline = min(max(d.deadline, movedAt+d.stallTimeout()), d.limit)
}
