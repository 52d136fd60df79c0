package socket

import (
	"math"
	"net"
	"net/netip"
	"testing"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/qlog"
)

func TestUnknownAddressesAreBounded(t *testing.T) {
	a := NewMeter()
	for i := 1; i <= maxUnknown+1; i++ {
		a.charge(a.usageOf(netip.AddrPortFrom(netip.IPv6Loopback(), uint16(i))), Received, Volume{Bytes: 1})
		if len(a.unknown) != (i-1)%maxUnknown+1 || a.total[Received] != uint64(i) {
			t.Fatalf("after %d: %d kept, %d counted", i, len(a.unknown), a.total[Received])
		}
	}
}

func TestKindsOfQUIC(t *testing.T) {
	type kinds = [NumKinds]uint64
	data := func(offset, n int64) any { return &qlog.StreamFrame{Offset: offset, Length: n} }
	ack, ping := &qlog.AckFrame{}, &qlog.PingFrame{}
	trace := &QUICCounter{remote: netip.MustParseAddrPort("[::1]:1")}
	for _, c := range []struct {
		name   string
		d      Direction
		size   int
		frames []any
		want   kinds
	}{
		{"data", Sent, 52, []any{ack, data(0, 10)}, kinds{}},
		{"the same", Sent, 52, []any{data(0, 10)}, kinds{Retransmissions: 100}},
		{"old and new", Sent, 52, []any{data(4, 10)}, kinds{Retransmissions: 6}},
		{"ping", Sent, 52, []any{ping}, kinds{Keepalives: 100}},
		{"its answer", Received, 52, []any{ack}, kinds{Keepalives: 100}},
		{"acknowledgement", Received, 52, []any{ack}, kinds{Acknowledgements: 100}},
		{"token", Sent, 52, []any{ack, &qlog.NewTokenFrame{}}, kinds{Handshakes: 100}},
		{"around a loss", Received, 52, []any{data(0, 10), data(20, 10)}, kinds{}},
		{"its repair", Received, 52, []any{data(10, 10)}, kinds{}},
		{"a second one", Received, 52, []any{data(10, 10)}, kinds{Retransmissions: 100}},
	} {
		trace.usage = new(Usage)
		var frames []qlog.Frame
		for _, f := range c.frames {
			frames = append(frames, qlog.Frame{Frame: f})
		}
		trace.packet(c.d, c.size, frames)
		if trace.usage[c.d].Kinds != c.want {
			t.Errorf("%s: %v, want %v", c.name, trace.usage[c.d].Kinds, c.want)
		}
	}
	for id := range maxStreams + 1 {
		trace.repeated(Sent, &qlog.StreamFrame{StreamID: quic.StreamID(id)})
		if n := len(trace.streams[Sent]); n != id%maxStreams+1 {
			t.Fatalf("%d streams kept of %d", n, id+1)
		}
	}
}

// A fakeTCP accepts all reads and writes, and has fixed kernel counters.
type fakeTCP struct {
	TCPConn
	info TCPInfo
}

func (c fakeTCP) Info() (TCPInfo, bool) { return c.info, true }

func TestKindsOfTCP(t *testing.T) {
	type kinds = [NumKinds]uint64
	for name, c := range map[string]struct {
		was, now TCPInfo
		want     Volume
	}{
		"idle, and wrapped": {TCPInfo{Sent: math.MaxUint32}, TCPInfo{Sent: 1, Received: 2}, Volume{2, 80, kinds{Keepalives: 80}}},
		"receiving":         {now: TCPInfo{Sent: 2, Received: 4, DataReceived: 4, Timestamps: true}, want: Volume{2, 104, kinds{Acknowledgements: 104}}},
		"losing":            {now: TCPInfo{Sent: 3, DataSent: 3, BytesSent: 300, Resent: 1, BytesResent: 100}, want: Volume{3, 420, kinds{Retransmissions: 140}}},
	} {
		conn := TCP{TCPConn: fakeTCP{info: c.now}, meter: NewMeter(), account: new(Account), ip: 20, counted: c.was, established: true}
		conn.updateUsage()
		if conn.account.usage[Sent] != c.want {
			t.Errorf("%s: %+v, want %+v", name, conn.account.usage[Sent], c.want)
		}
	}
}

func TestCountingAllocatesNothing(t *testing.T) {
	c, to, b := NewUDP(discardUDP{}, UDPConfig{Meter: NewMeter()}), &net.UDPAddr{IP: net.IPv6loopback, Port: 1}, make([]byte, 50)
	if n := testing.AllocsPerRun(100, func() { c.WriteMsgUDP(b, nil, to) }); n > 0 {
		t.Errorf("%v allocations a packet", n)
	}
}

func (fakeTCP) Read(b []byte) (int, error)  { return len(b), nil }
func (fakeTCP) Write(b []byte) (int, error) { return len(b), nil }
func (fakeTCP) RemoteAddr() net.Addr        { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

type discardUDP struct{ UDPConn }

func (discardUDP) WriteMsgUDP(b, oob []byte, _ *net.UDPAddr) (int, int, error) {
	return len(b), len(oob), nil
}

func TestTCPPayloadWithoutKernelCounters(t *testing.T) {
	const payload = 10 * MaxSegment
	for system, info := range map[string]TCPInfo{
		"no counters": {},
		"Linux 4.14":  {Sent: 15, Received: 16, DataSent: 10, DataReceived: 10, BytesReceived: payload},
	} {
		l, a := NewMeter(), new(Account)
		c := l.AcceptedTCP(fakeTCP{info: info})
		c.ChargeTo(a)
		c.Write(make([]byte, payload))
		c.Read(make([]byte, payload))
		for d, v := range l.Usage(a) {
			if v.Bytes < payload+15*40 || v.Bytes > payload+18*40 {
				t.Errorf("%s, direction %d: %d bytes of payload are counted as %d", system, d, payload, v.Bytes)
			}
		}
	}
}

func (fakeTCP) Close() error { return nil }

func TestClosedConnectionsAreForgotten(t *testing.T) {
	l, a := NewMeter(), new(Account)
	tcp, counter := l.AcceptedTCP(fakeTCP{}), NewUDP(nil, UDPConfig{Meter: l}).CountQUIC(netip.AddrPort{})
	for port := range uint16(2) { // The second round comes after Close.
		tcp.ChargeTo(a)
		counter.Follow(netip.AddrPortFrom(netip.IPv6Loopback(), port))
		if n := len(l.tcp) + len(a.tcp) + len(l.inbound); n != 3*(1-int(port)) {
			t.Errorf("round %d: %d entries", port, n)
		}
		tcp.Close()
		counter.Close()
	}
}
