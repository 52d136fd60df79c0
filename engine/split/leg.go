package split

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"sheaf/engine/split/hosttcp"
	"sheaf/engine/split/stream"
	"sheaf/netstack"
)

// This file serves a site that chooses the path for each connection to an adopted server. A stream is only one of that
// connection's ways to the server.

// ErrPacketMode means that split mode does not carry a connection, and that packet mode must.
var ErrPacketMode = errors.New("split mode does not carry the connection")

// A Leg is a stream to a server, opened for a client that may yet take another path.
type Leg struct{ *conn }

// Dial opens a stream from a client to a server behind the peer, and waits until the server has accepted. If
// isOptimistic is set, it does not wait for a server that is trusted to accept. The error is [ErrPacketMode],
// [netstack.ErrNoAnswer] if the attempt may be repeated, or the server's refusal. The peer may be nil.
func (p *Peer) Dial(ctx context.Context, client, server netip.AddrPort, isOptimistic bool) (Leg, error) {
	if !p.Enabled() {
		return Leg{}, ErrPacketMode
	}
	switch p.clients.admit(p.now(), client, server) {
	case Pass:
		return Leg{}, ErrPacketMode
	case Wait:
		return Leg{}, netstack.ErrNoAnswer
	}
	c, err := p.clients.consult(ctx, request{client: client, server: server, mustAsk: !isOptimistic})
	if err != nil {
		return Leg{}, err
	}
	if c == nil {
		c = p.clients.open(client, server, false)
	}
	if c == nil {
		return Leg{}, netstack.ErrNoAnswer
	}
	return Leg{c}, nil
}

// TryRead implements [netstack.Stream]. If the stream has not reached the server,
// the error is like that of [Peer.Dial].
func (l Leg) TryRead(b []byte) (int, error) {
	n, err := l.conn.TryRead(b)
	if err == nil || err == netstack.ErrWouldBlock {
		return n, err
	}
	l.peer.mu.Lock()
	defer l.peer.mu.Unlock()
	return 0, l.explain(err)
}

// Err returns the error of TryRead once the leg has been aborted, and nil before that.
func (l Leg) Err() error {
	l.peer.mu.Lock()
	defer l.peer.mu.Unlock()
	if !l.core.IsAborted() {
		return nil
	}
	return l.explain(net.ErrClosed)
}

// explain replaces the error of a stream that has not reached the server. The caller holds the peer's lock.
func (l Leg) explain(err error) error {
	if outcome := l.stream.Outcome(); outcome != stream.Connected {
		return errorOf(outcome)
	}
	return err
}

// Unacknowledged returns how many bytes the peer is not known to have.
func (l Leg) Unacknowledged() int {
	l.peer.mu.Lock()
	defer l.peer.mu.Unlock()
	return l.core.Unacknowledged() + l.stream.UnacknowledgedPost()
}

// Attach makes the stream follow its client's connection.
func (l Leg) Attach(client hosttcp.Conn) { l.attach(client) }

// UploadPause reports whether a connection that a client has closed still has bytes for a server,
// and for how long those have not moved. The peer may be nil.
func (p *Peer) UploadPause(client netip.Addr, server netip.AddrPort) (pause time.Duration, hasUpload bool) {
	if p == nil {
		return 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.link.Clients.UploadPause(p.now(), client, p.keyOf(netip.AddrPort{}, server).Remote)
}

// DiscardReset drops the bytes that the reset streams from a client to a server have yet to deliver. The frames that
// are under way still hold some of them until the epoch ends. The peer may be nil.
func (p *Peer) DiscardReset(client netip.Addr, server netip.AddrPort) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.link.Session.DiscardReset(func(key stream.Key) bool {
		return key.Local.Addr() == client && p.remoteOf(key) == server
	})
	p.update(p.now())
}
