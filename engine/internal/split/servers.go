package split

import (
	"net/netip"
	"time"

	"sheaf/internal/split/stream"
)

const (
	// trustTime is how long the link counts as working after the peer was last heard. It covers the
	// default heartbeat.
	trustTime = 90 * time.Second
	// A server's first bytes are overdue after answerTime plus two round trips.
	answerTime = 500 * time.Millisecond
)

// trusts reports whether the link works and the server can be expected to accept. The caller holds mu.
func (p *Peer) trusts(now time.Duration, server netip.AddrPort) bool {
	linkWorks := p.endEpoch != nil && now < p.session.LastHeard()+trustTime && !p.cfg.IsDown()
	return linkWorks && p.servers.Trusts(now, server, p.replyTime())
}

// replyTime returns how long a prompt reply of a host behind the peer may take. The caller holds mu.
func (p *Peer) replyTime() time.Duration { return answerTime + 2*p.rtt }

// noteServer draws conclusions about the server from a change of a stream that this end has opened.
func (c *conn) noteServer(now time.Duration) {
	p, server := c.peer, c.stream.Key().Remote
	outcome := c.stream.Outcome()
	if outcome != stream.Pending && !c.answered {
		if c.awaitsOutcome() {
			c.recordAttempt(resultOf(outcome))
		}
		c.answered = true
		if outcome == stream.Connected {
			p.servers.Trust(server)
		} else {
			p.servers.Distrust(server)
		}
		signal(c.readable)
		p.wakeClients()
	}
	if c.stream.PeerClosed() && !c.serverClosed {
		c.serverClosed = true
		if c.isCloseUnprompted(now) {
			p.servers.Distrust(server)
		}
	}
}

// isCloseUnprompted reports whether the server's close suggests that it has stopped. It does not if
// the client has left first, or has been replaced by its own next connection.
func (c *conn) isCloseUnprompted(now time.Duration) bool {
	switch {
	case c.aborted, c.stopping, c.hostIsClosing(), c.mqtt.Left(), c.order.hasSuccessor:
		return false
	case c.mqtt.IsMQTT(), c.stream.Err() != nil:
		return true
	}
	return now-c.sentAt > c.peer.replyTime() // Other protocols may have said goodbye in their last bytes.
}
