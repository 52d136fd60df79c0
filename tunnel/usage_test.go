package tunnel

import (
	"context"
	"io"
	"math"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/qlog"
)

// pour sends n bytes over a lane.
func pour(t testing.TB, from, to *Lane, n int) {
	t.Helper()
	go from.Write(make([]byte, n))
	to.SetReadDeadline(time.Now().Add(patience))
	if _, err := io.CopyN(io.Discard, to, int64(n)); err != nil {
		t.Fatal(err)
	}
}

// What one end has sent the other has received, though the one writes many packets at a time.
func TestUsageOfBothEnds(t *testing.T) {
	eachCarrier(t, func(t *testing.T, c []Carrier) {
		const n = 50_000
		p := newPair(t, c, func(a, _ *Config) { a.BackoffMax = time.Minute })
		a, b := p.lanes(t, ClassBulk)
		pour(t, a, b, n)
		if c[0] == QUIC {
			eventually(t, "as much received as sent", func() bool {
				_, received := p.b.Total()
				return p.toB.Usage()[Sent].Bytes == received
			})
		}
		for _, v := range []Volume{p.toB.Usage()[Sent], p.toA.Usage()[Received]} {
			rest := v.Bytes
			for _, k := range v.Kinds {
				rest -= k
			}
			if v.Kinds[Handshakes] == 0 || rest < n*103/100 || rest > n*110/100 {
				t.Errorf("%d bytes with their headers are %d: %+v", n, rest, v)
			}
		}
		eventually(t, "acknowledgements", func() bool { return p.toB.Usage()[Received].Kinds[Acknowledgements] > 0 })
		before := p.toA.Usage()
		p.a.Close()
		p.b.Close()
		if after := p.toA.Usage(); after.Bytes() < before.Bytes() {
			t.Errorf("%+v, then %+v", before, after)
		}
		eventually(t, "no connection left", func() bool {
			a := p.b.accounts
			a.mu.Lock()
			defer a.mu.Unlock()
			return len(a.tcp)+len(a.callers) == 0
		})
	})
}

// A peer's bytes are its own at its next address too; a stranger's are nobody's.
func TestUsageFollowsPeer(t *testing.T) {
	p := newPair(t, []Carrier{QUIC}, nil)
	r := newRelay(t, p.b.Addr())
	p.cfgA.Peers[0].Endpoint = r.front.LocalAddr().String()
	if err := p.a.Reload(p.ka, p.cfgA.Peers); err != nil {
		t.Fatal(err)
	}
	a, b := p.lanes(t, ClassBulk)
	r.rebind(t)
	pour(t, a, b, 50_000)
	stranger, err := net.Dial("udp", p.b.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	stranger.Write(make([]byte, 72))
	eventually(t, "the peer's bytes, and the stranger's beside them", func() bool {
		_, all := p.b.Total()
		own := p.toA.Usage()[Received].Bytes
		return own > 50_000 && all >= own+100
	})
}

func TestUsageOfFailedCalls(t *testing.T) {
	eachCarrier(t, func(t *testing.T, c []Carrier) {
		p := newPair(t, c, nil)
		p.b.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go p.toB.Lane(ctx, ClassMessages)
		eventually(t, "handshakes and nothing else", func() bool {
			v := p.toB.Usage()[Sent]
			return v.Packets > 0 && v.Bytes >= 60*v.Packets && v == v.as(Handshakes)
		})
	})
}

func TestUsageOfCopies(t *testing.T) {
	p := newPair(t, []Carrier{QUIC}, func(a, _ *Config) { a.Repeat = time.Millisecond })
	a, b := p.lanes(t, ClassBulk)
	for range 20 {
		pour(t, a, b, 400)
	}
	eventually(t, "copies at both ends", func() bool {
		return min(p.toB.Usage()[Sent].Kinds[Retransmissions], p.toA.Usage()[Received].Kinds[Retransmissions]) > 15*400
	})
}

func TestUnknownAddressesAreBounded(t *testing.T) {
	a := newAccounts()
	for i := 1; i <= maxUnknown+1; i++ {
		a.charge(a.of(netip.AddrPortFrom(netip.IPv6Loopback(), uint16(i))), Received, Volume{Bytes: 1})
		if len(a.unknown) != (i-1)%maxUnknown+1 || a.total[Received] != uint64(i) {
			t.Fatalf("after %d: %d kept, %d counted", i, len(a.unknown), a.total[Received])
		}
	}
}

func TestKindsOfQUIC(t *testing.T) {
	type kinds = [NumKinds]uint64
	data := func(offset, n int64) any { return &qlog.StreamFrame{Offset: offset, Length: n} }
	ack, ping := &qlog.AckFrame{}, &qlog.PingFrame{}
	trace := &quicTrace{remote: netip.MustParseAddrPort("[::1]:1")}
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
		{"probe", Sent, 1252, []any{ping}, kinds{Handshakes: 1300}},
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
		if trace.packet(c.d, c.size, frames); trace.usage[c.d].Kinds != c.want {
			t.Errorf("%s: %v, want %v", c.name, trace.usage[c.d].Kinds, c.want)
		}
	}
	for id := range maxStreams + 1 {
		trace.repeated(Sent, &qlog.StreamFrame{StreamID: quic.StreamID(id)})
		if n := int64(len(trace.streams[Sent])); n != id%maxStreams+1 {
			t.Fatalf("%d streams kept of %d", n, id+1)
		}
	}
}

// toldTCP is a connection of which the kernel tells this.
type toldTCP struct {
	TCPConn
	info TCPInfo
}

func (c toldTCP) Info() (TCPInfo, bool) { return c.info, true }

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
		conn := countedTCP{TCPConn: toldTCP{info: c.now}, accounts: newAccounts(), usage: new(Usage), ip: 20, counted: c.was, lane: true}
		if conn.settle(); conn.usage[Sent] != c.want {
			t.Errorf("%s: %+v, want %+v", name, conn.usage[Sent], c.want)
		}
	}
}

func TestCountingAllocatesNothing(t *testing.T) {
	c, to, b := countedUDP{accounts: newAccounts()}, &net.UDPAddr{IP: net.IPv6loopback, Port: 1}, make([]byte, 50)
	if n := testing.AllocsPerRun(100, func() { c.charge(Sent, to, udpVolume(b, nil, to)) }); n > 0 {
		t.Errorf("%v allocations a packet", n)
	}
}
