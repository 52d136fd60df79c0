//go:build !slim

package tlsproxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/certtest"
	"sheaf/netstack/internal/relay"
)

// A queue is one direction of a [wire].
type queue struct {
	mu      sync.Mutex
	changed sync.Cond
	bytes   []byte
	isEnded bool
}

func (q *queue) change(f func()) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
	q.changed.Broadcast()
	return nil
}

func (q *queue) put(b []byte) error { return q.change(func() { q.bytes = append(q.bytes, b...) }) }
func (q *queue) end() error         { return q.change(func() { q.isEnded = true }) }

func (q *queue) take(b []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := copy(b, q.bytes)
	q.bytes = q.bytes[n:]
	switch {
	case n > 0:
		return n, nil
	case q.isEnded:
		return 0, io.EOF
	}
	return 0, relay.ErrWouldBlock
}

func (q *queue) wait() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.changed.L = &q.mu
	for len(q.bytes) == 0 && !q.isEnded {
		q.changed.Wait()
	}
	return nil
}

// A wire is the base of the gateway's end. It outlasts a restart.
type wire struct{ toGateway, toHost queue }

func (w *wire) TryRead(b []byte) (int, error) { return w.toGateway.take(b) }
func (w *wire) WaitRead() error               { return w.toGateway.wait() }
func (w *wire) Send(b []byte) error           { return w.toHost.put(b) }
func (w *wire) CloseWrite() error             { return w.toHost.end() }
func (w *wire) Reset()                        {}
func (w *wire) Close()                        {}
func (w *wire) Parts() []carryover.Part       { return []carryover.Part{} }

// A hostConn is the other end of a wire. After the handshake it never waits, and keeps its writes in flight.
type hostConn struct {
	net.Conn
	wire          *wire
	isEstablished bool
	inFlight      []byte
}

func (c *hostConn) Read(b []byte) (int, error) {
	if !c.isEstablished {
		_ = c.wire.toHost.wait()
	}
	return c.wire.toHost.take(b)
}

func (c *hostConn) Write(b []byte) (int, error) {
	if !c.isEstablished {
		return len(b), c.wire.toGateway.put(b)
	}
	c.inFlight = append(c.inFlight, b...)
	return len(b), nil
}

// A fatal is a test or a run of a property.
type fatal interface {
	Helper()
	Fatalf(format string, args ...any)
}

// A pair is a session between the gateway and a host that runs crypto/tls.
type pair struct {
	t       fatal
	wire    wire
	raw     hostConn
	host    *tls.Conn
	gateway relay.Stream

	// received has what the gateway has read, in separate reads, and err has ended that.
	received [][]byte
	err      error
}

// settings returns those of a server with tickets, and of a client that resumes its sessions.
func settings(t testing.TB, version uint16) (server, client *tls.Config) {
	own := certtest.NewCA(t, "test").Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}})
	tickets := new(tls.Config)
	server = &tls.Config{
		Certificates: []tls.Certificate{own}, DynamicRecordSizingDisabled: true,
		WrapSession: tickets.EncryptTicket, UnwrapSession: tickets.DecryptTicket,
	}
	client = &tls.Config{
		ServerName: "broker.test", InsecureSkipVerify: true, MaxVersion: version, DynamicRecordSizingDisabled: true,
		CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256}, ClientSessionCache: tls.NewLRUClientSessionCache(1),
	}
	return server, client
}

func newPair(t fatal, gatewayIsClient bool, server, client *tls.Config) *pair {
	t.Helper()
	p := &pair{t: t}
	p.raw = hostConn{Conn: new(streamConn), wire: &p.wire}
	p.host = tls.Client(&p.raw, client)
	if gatewayIsClient {
		p.host = tls.Server(&p.raw, server)
	}

	hostErr := make(chan error)
	go func() { hostErr <- p.host.Handshake() }()
	var err error
	if gatewayIsClient { // A tlsSocketEnd would wait in its reads.
		raw := &streamConn{stream: &p.wire, handshaking: true}
		session := &Session{Stream: &p.wire, conn: newClientConn(raw, client), recordLimit: MaxRecordContent}
		err = session.conn.Handshake(context.Background())
		raw.handshaking = false
		p.gateway = session
	} else {
		front := NewServer(ServerConfig{Config: func() *tls.Config { return server }})
		p.gateway, err = Accept(context.Background(), front, &p.wire, netip.AddrPort{}, netip.AddrPort{})
	}
	if err := errors.Join(err, <-hostErr); err != nil {
		t.Fatalf("the handshake fails: %v", err)
	}
	p.raw.isEstablished = true
	return p
}

// deliver lets up to n of the host's bytes arrive, and the gateway read them into a buffer of the given size.
func (p *pair) deliver(n, size int) {
	n = min(n, len(p.raw.inFlight))
	_ = p.wire.toGateway.put(p.raw.inFlight[:n])
	p.raw.inFlight = p.raw.inFlight[n:]

	for b := make([]byte, size); ; {
		n, err := p.gateway.TryRead(b)
		if err == relay.ErrWouldBlock {
			err = nil
		}
		p.err = err
		if n == 0 {
			return
		}
		p.received = append(p.received, bytes.Clone(b[:n]))
	}
}

func (p *pair) deliverAll() { p.deliver(len(p.raw.inFlight), MaxRecordContent) }

// hostReads returns the contents of the records that have reached the host, and the error that follows them.
func (p *pair) hostReads() (contents [][]byte, err error) {
	for b := make([]byte, MaxRecordContent); err == nil; {
		var n int
		n, err = p.host.Read(b)
		if n > 0 {
			contents = append(contents, bytes.Clone(b[:n]))
		}
	}
	if err == relay.ErrWouldBlock {
		err = nil
	}
	return contents, err
}

// exchange checks that a message passes in each direction.
func (p *pair) exchange(when string) {
	p.t.Helper()
	p.received = nil
	_, _ = p.host.Write([]byte("ping"))
	p.deliverAll()
	if got := slices.Concat(p.received...); string(got) != "ping" || p.err != nil {
		p.t.Fatalf("%s, the gateway reads %q and %v, want ping", when, got, p.err)
	}

	sendErr := p.gateway.Send([]byte("pong"))
	contents, err := p.hostReads()
	if got := slices.Concat(contents...); string(got) != "pong" || err != nil || sendErr != nil {
		p.t.Fatalf("%s, the host reads %q and %v, want pong", when, got, errors.Join(err, sendErr))
	}
}

// save saves parts that are at rest, as a relay does, and returns the end as the next process decodes it.
func save(t fatal, parts []carryover.Part) *carryover.End {
	t.Helper()
	if parts == nil {
		t.Fatalf("the session has no parts, want it to be saveable")
	}
	var saved carryover.End
	for _, part := range slices.Backward(parts) {
		if err := part.Save(carryover.Slot{Own: &saved}); err != nil {
			t.Fatalf("saving: %v", err)
		}
	}

	decoded := new(carryover.End)
	text, _ := json.Marshal(saved)
	if err := json.Unmarshal(text, decoded); err != nil {
		t.Fatalf("decoding: %v", err)
	}
	decoded.Socket = saved.Socket
	return decoded
}

// resume rebuilds an end's layers on its base.
func resume(t fatal, base relay.Stream, saved *carryover.End) (s relay.Stream) {
	t.Helper()
	s, err := Resume(relay.Resume(base, saved), saved.TLS)
	if err != nil {
		t.Fatalf("resuming: %v", err)
	}
	if saved.Info != nil {
		return ResumeInfo(s, saved.Info)
	}
	return s
}

func (p *pair) restart() {
	p.t.Helper()
	p.deliver(0, MaxRecordContent)
	p.gateway = resume(p.t, &p.wire, save(p.t, carryover.PartsOf(p.gateway)))
}
