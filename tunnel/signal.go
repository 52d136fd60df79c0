package tunnel

import (
	"bytes"
	"encoding/binary"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/time/rate"
)

// Signals are UDP datagrams beside QUIC's that concern the path alone. They are not
// authenticated, so none counts as a sign of life or moves a connection: they only have
// QUIC asked. No answer is longer than what it answers, or is answered itself.
const (
	// signalKeepalive is one byte from the end that dialed, as IPsec's is (RFC 3948 section
	// 2.3). From the address of a connection it gets no answer.
	signalKeepalive = 0x20 + iota
	// signalNudge is one byte from the end that listens: it has no connection with that
	// address, or had none a moment ago.
	signalNudge
	// signalProbe asks for a signalEcho, which is the same but for this byte: see probe.
	signalProbe
	signalEcho
)

// A probe asks for an echo after a delay. A connection has one at a time, the latest.
//
//	type (1) | token (4) | delay in probeUnit (2, big-endian)
type probe struct {
	token probeToken
	delay time.Duration // rounded up on the wire; 9 h at most
}

// A probeToken tells which connection a probe is for, and keeps strangers from having any echoed.
type probeToken [4]byte

const probeLen, probeUnit = 7, 500 * time.Millisecond

func (p probe) append(dst []byte, signal byte) []byte {
	dst = append(append(dst, signal), p.token[:]...)
	return binary.BigEndian.AppendUint16(dst, uint16((p.delay+probeUnit-1)/probeUnit))
}

func parseProbe(b []byte) (p probe, ok bool) {
	if len(b) != probeLen || b[0] != signalProbe {
		return p, false
	}
	return probe{probeToken(b[1:]), time.Duration(binary.BigEndian.Uint16(b[5:])) * probeUnit}, true
}

// isFrom reports whether m has that source and payload.
func isFrom(m *ipv4.Message, from *net.UDPAddr, payload []byte) bool {
	return bytes.Equal(m.Buffers[0][:m.N], payload) && sameUDP(m.Addr, from)
}

func sameUDP(a, b net.Addr) bool { return addrPortOf(a) == addrPortOf(b) }

func udpNetwork(to net.Addr) string {
	if isIPv6(to) {
		return "udp6"
	}
	return "udp4"
}

// A signalSocket is that of a connection which this end dialed. It notes when anything
// leaves, and nudges; quic-go drops those.
type signalSocket struct {
	UDPConn
	to     *net.UDPAddr
	nudged chan struct{} // capacity 1
	opened time.Time
	sent   atomic.Int64 // last, in nanoseconds since opened
}

func newSignalSocket(udp UDPConn, to *net.UDPAddr) *signalSocket {
	return &signalSocket{UDPConn: udp, to: to, nudged: make(chan struct{}, 1), opened: time.Now()}
}

// ReadBatch implements UDPConn.
func (s *signalSocket) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	n, err := s.UDPConn.ReadBatch(ms, flags)
	for i := range n {
		if isFrom(&ms[i], s.to, []byte{signalNudge}) {
			notify(s.nudged)
		}
	}
	return n, err
}

// WriteMsgUDP implements UDPConn.
func (s *signalSocket) WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (n, oobn int, err error) {
	s.sent.Store(int64(time.Since(s.opened)))
	return s.UDPConn.WriteMsgUDP(b, oob, to)
}

// silence returns for how long nothing has left.
func (s *signalSocket) silence() time.Duration {
	return time.Since(s.opened) - time.Duration(s.sent.Load())
}

func (s *signalSocket) keepalive() {
	_, _, _ = s.WriteMsgUDP([]byte{signalKeepalive}, nil, s.to) // it may be lost
}

// The end that listens looks at signalRate signals a second, the keepalives of 25,000
// peers. maxSignals wait; more are dropped.
const signalRate, maxSignals = 1000, 256

// A responder is the socket that is listened on. It answers signals.
type responder struct {
	UDPConn
	t       *Tunnel
	signals chan signal
}

// A signal is one that came to a responder.
type signal struct {
	from  *net.UDPAddr
	to    *net.UDPAddr // without an IP where the system does not tell
	probe *probe       // nil for a keepalive, or a thin datagram of no lane
}

func newResponder(t *Tunnel, udp UDPConn) *responder {
	return &responder{udp, t, make(chan signal, maxSignals)}
}

// ReadBatch implements UDPConn.
func (r *responder) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	n, err := r.UDPConn.ReadBatch(ms, flags)
	for i := range n {
		b := ms[i].Buffers[0][:ms[i].N]
		if p, ok := parseProbe(b); ok {
			r.take(&ms[i], new(p))
		} else if len(b) == 1 && b[0] == signalKeepalive {
			r.take(&ms[i], nil)
		}
	}
	return n, err
}

// take queues a signal; m is borrowed for the call.
func (r *responder) take(m *ipv4.Message, p *probe) {
	select {
	case r.signals <- signal{m.Addr.(*net.UDPAddr), &net.UDPAddr{IP: destinationIn(m.OOB[:m.NN])}, p}:
	default:
	}
}

// serve answers until the tunnel is closed.
func (r *responder) serve() {
	for pace := rate.NewLimiter(signalRate, maxSignals); pace.Wait(r.t.ctx) == nil; {
		select {
		case s := <-r.signals:
			r.answer(s)
		case <-r.t.ctx.Done():
		}
	}
}

func (r *responder) answer(s signal) {
	if s.probe == nil {
		if r.find(func(k *quicConn) bool { return sameUDP(k.RemoteAddr(), s.from) }) == nil {
			r.send([]byte{signalNudge}, s.to, s.from)
		}
	} else if k := r.find(func(k *quicConn) bool { return k.probeToken == s.probe.token }); k != nil {
		traceOf(k.Conn).claim(s.from)
		k.setEcho(time.AfterFunc(s.probe.delay, func() {
			r.send(s.probe.append(nil, signalEcho), s.to, s.from)
			traceOf(k.Conn).claim(s.from)
		}))
	}
}

// setEcho calls off the echo that is due, for another one or nil.
func (k *quicConn) setEcho(t *time.Timer) {
	if old := k.echo.Swap(t); old != nil {
		old.Stop()
	}
}

// find returns a connection in use that matches, or nil.
func (r *responder) find(matches func(*quicConn) bool) *quicConn {
	for _, p := range r.t.roster.Load().peers {
		p.mu.Lock()
		k := p.conn
		p.mu.Unlock()
		if k != nil && matches(k) {
			return k
		}
	}
	return nil
}

// recall nudges a peer whose connection this end has given up: one that has nothing to send
// does not know, and would not call when the link is back. It returns when the peer has
// called, or must have asked by itself.
func (r *responder) recall(p *Peer, k *quicConn) {
	since := p.Status().Since
	for end := k.pulse.heard.Add(k.pulse.liveness); time.Now().Before(end); {
		sleep(p.ctx, nudgeEvery, nil)
		if s := p.Status(); s.Connected || !s.Since.Equal(since) || p.ctx.Err() != nil {
			return
		}
		r.nudge(k)
		traceOf(k.Conn).claim(k.RemoteAddr())
	}
}

// follow nudges a peer whenever QUIC has moved its connection, until that is over: behind a
// NAT it cannot see that what it has learnt of the path holds no more.
func (r *responder) follow(k *quicConn) {
	for at := k.RemoteAddr(); k.Context().Err() == nil; sleep(k.Context(), pulseIdle, nil) {
		if now := k.RemoteAddr(); !sameUDP(now, at) {
			at = now
			r.nudge(k)
		}
	}
}

func (r *responder) nudge(k *quicConn) {
	r.send([]byte{signalNudge}, k.LocalAddr(), k.RemoteAddr().(*net.UDPAddr))
}

// send sends from the address that was called, of the several that a host may have.
func (r *responder) send(b []byte, from net.Addr, to *net.UDPAddr) {
	_, _, _ = r.WriteMsgUDP(b, sourceOf(from), to) // it may be lost
}

// destinationIn returns the address that a packet was sent to, as its control messages
// tell, or nil.
func destinationIn(oob []byte) net.IP {
	var v4 ipv4.ControlMessage
	if v4.Parse(oob) == nil && v4.Dst != nil {
		return v4.Dst
	}
	var v6 ipv6.ControlMessage
	_ = v6.Parse(oob)
	return v6.Dst
}
