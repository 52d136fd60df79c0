package split

import (
	"net/netip"
	"time"

	"sheaf/internal/split/stream"
)

const (
	// maxTrusted bounds the trusted servers of a peer. At the bound, all lose their trust and regain
	// it with their next connection.
	maxTrusted = 1024
	// trustTime is how long the link counts as working after the peer was last heard. It covers the
	// default heartbeat.
	trustTime = 90 * time.Second
	// A server's first bytes are overdue after answerTime plus two round trips.
	answerTime = 500 * time.Millisecond
)

// servers is what the client's end knows about the servers behind a peer. The peer's lock guards it,
// and the zero value trusts none.
type servers struct {
	// trusted has the servers that accepted their last connection and have ended none unprompted. The
	// value is when the oldest stream since then was opened, or stream.Never.
	trusted map[netip.AddrPort]time.Duration
	// asking counts the streams that wait for their outcome.
	asking map[netip.AddrPort]int
	// awaitingPorts counts the clients that wait for the end of an earlier stream between their ports.
	awaitingPorts int
}

func (t *servers) trust(server netip.AddrPort) {
	_, known := t.trusted[server]
	if t.trusted == nil || !known && len(t.trusted) >= maxTrusted {
		t.trusted = make(map[netip.AddrPort]time.Duration)
	}
	t.trusted[server] = stream.Never
}

// expect records that a stream has been opened without waiting for its outcome.
func (t *servers) expect(now time.Duration, server netip.AddrPort) {
	if since, ok := t.trusted[server]; ok {
		t.trusted[server] = min(since, now)
	}
}

func (t *servers) countAsking(server netip.AddrPort, change int) {
	if t.asking == nil {
		t.asking = make(map[netip.AddrPort]int)
	}
	t.asking[server] += change
	if t.asking[server] == 0 {
		delete(t.asking, server)
	}
}

// trusts reports whether the link works and the server can be expected to accept. The caller holds mu.
func (p *Peer) trusts(now time.Duration, server netip.AddrPort) bool {
	since, ok := p.servers.trusted[server]
	linkWorks := p.endEpoch != nil && now < p.session.LastHeard()+trustTime && !p.cfg.IsDown()
	return ok && linkWorks && now-p.replyTime() < since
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
			p.servers.trust(server)
		} else {
			delete(p.servers.trusted, server)
		}
		signal(c.readable)
		p.wakeClients()
	}
	if c.stream.PeerClosed() && !c.serverClosed {
		c.serverClosed = true
		if c.isCloseUnprompted(now) {
			delete(p.servers.trusted, server)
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
