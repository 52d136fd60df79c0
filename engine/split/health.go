package split

import (
	"net/netip"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/tunnel"
)

// impatienceTime is how long an [Impatience] is reported after its last sign. It covers devices that wake once an hour.
const impatienceTime = time.Hour

// Health is the evidence on how well split mode works with a peer.
type Health struct {
	Undecided     bool          // Undecided is as in [Peer.Undecided].
	IsTurningAway bool          // IsTurningAway is true if the slim build's port could not take the last client.
	LastOpened    time.Duration // LastOpened is when the latest connection began.
	LastOverflow  time.Duration // LastOverflow is when a connection was last left to packet mode for lack of memory.
	Impatience    Impatience
}

// Impatience counts the recent signs that confirm_window exceeds the hosts' timeouts: messages that they have resent,
// and connections that they have abandoned, while they waited for a reply.
// The counts restart when that window changes or the peer restarts.
type Impatience struct {
	Resent, Abandoned uint64
	Host              netip.Addr // Host is the host that was counted last.
	Window            time.Duration
	at                time.Duration
}

// expire forgets the signs if they are outdated, or if confirm_window has changed.
func (i *Impatience) expire(now, window time.Duration) {
	if window != i.Window || now-i.at >= impatienceTime {
		*i = Impatience{Window: window}
	}
}

// Health returns the current evidence. The peer may be nil.
func (p *Peer) Health() Health {
	if !p.Enabled() {
		return Health{}
	}
	h := Health{Undecided: p.Undecided(), IsTurningAway: p.proxy.isTurningAway.Load()}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.impatience.expire(p.now(), p.proxy.policy().Settings().ConfirmWindow)
	h.LastOpened = p.lastOpened
	h.LastOverflow = p.lastOverflow
	if p.impatience.Window > p.proxy.policy().Settings().Burst { // Otherwise there is nothing to shorten.
		h.Impatience = p.impatience
	}
	return h
}

// HasStream reports whether a connection is still being relayed. The addresses are those on the link.
func (p *Peer) HasStream(local, remote netip.AddrPort) bool {
	key := stream.Key{Local: local, Remote: remote}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conns[p.link.Session.Lookup(key)] != nil
}

// LongestWindow returns how long this gateway may hold a message. The peer may be nil.
func (p *Peer) LongestWindow() time.Duration {
	if !p.Enabled() {
		return 0
	}
	s := p.proxy.policy().Settings()
	return max(s.Window, s.ConfirmWindow)
}

// countImpatience counts the messages that a host has resent, and the connections that it has abandoned,
// while it waited for a reply. Nothing is counted while the link is down, because the window is not the cause then.
func (c *conn) countImpatience(resent, abandoned uint64) {
	p := c.peer
	if resent+abandoned == 0 || p.endEpoch == nil || p.cfg.IsDown() {
		return
	}
	p.counts.Resent += resent
	p.counts.Abandoned += abandoned
	p.impatience.expire(p.now(), p.proxy.policy().Settings().ConfirmWindow)
	p.impatience.Resent += resent
	p.impatience.Abandoned += abandoned
	p.impatience.Host = c.stream.Key().Local.Addr()
	p.impatience.at = p.now()
}

// recordOutcome records the result of the client's attempt to connect, if the connection still awaits one.
func (c *conn) recordOutcome(r observe.Result) {
	if c.awaitsOutcome {
		c.awaitsOutcome = false
		c.recordAttempt(r)
	}
}

// recordAttempt reports the progress of the connection to the server. The caller holds mu.
func (c *conn) recordAttempt(r observe.Result) {
	p := c.peer
	key := c.stream.Key()
	path := observe.Path{Direction: tunnel.Sent, Client: key.Local.Addr(), Server: p.remoteOf(key)}
	if c.side == keepalive.Broker {
		path = observe.Path{Direction: tunnel.Received, Client: p.remoteOf(key).Addr(), Server: key.Local}
	}
	p.cfg.Attempts.Record(p.now(), path, r)
}

func resultOf(o stream.Outcome) observe.Result {
	switch o {
	case stream.Connected:
		return observe.Connected
	case stream.Refused:
		return observe.Refused
	case stream.Unreachable:
		return observe.Unreachable
	case stream.TimedOut:
		return observe.Silent
	}
	return observe.Unknown // Without room for a stream, the client tries again in packet mode.
}
