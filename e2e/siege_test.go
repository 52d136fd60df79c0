package e2e

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/net/ipv4"

	"sheaf/tunnel"
)

// A siege is what a stranger does to a gateway's port, for two minutes at most.
type siege struct {
	To      netip.AddrPort
	First   netip.Addr // of the addresses that it comes from
	Sources int
	Idle    int  // TCP connections that say nothing, made again when they end: 1,000 a second at most
	Spoofed bool // it sees no answer over QUIC, not even a Retry
	Garbled bool // its packets of QUIC cannot be decrypted
}

// siegeRate is how many handshakes of QUIC a siege without Idle begins in a second.
const siegeRate = 400

// besiege returns how many calls it has made in a second.
func besiege(s siege) (float64, error) {
	begin := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), 2*hangGuard)
	defer cancel()
	var calls atomic.Int64
	for i := range s.Idle {
		time.AfterFunc(time.Duration(i)*time.Millisecond, func() {
			for again := time.Tick(time.Duration(s.Idle) * time.Millisecond); ctx.Err() == nil; <-again {
				calls.Add(1)
				if c, err := dialerFrom(addressAfter(s.First, i%s.Sources)).Dial("tcp", s.To.String()); err == nil {
					_, _ = c.Read(make([]byte, 1))
					c.Close()
				}
			}
		})
	}
	go func() {
		for i := 0; s.Idle == 0 && ctx.Err() == nil; i++ {
			time.Sleep(time.Until(begin.Add(time.Duration(i) * time.Second / siegeRate)))
			if udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: addressAfter(s.First, i%s.Sources).AsSlice()}); err == nil {
				calls.Add(1)
				go deaf{udp, &s}.shake()
			}
		}
	}()
	time.Sleep(time.Second) // every place is taken
	sayReady()
	untilTold()
	return float64(calls.Load()) / time.Since(begin).Seconds(), nil
}

// A deaf socket hears nothing but a Retry, so that its handshake is never finished.
type deaf struct {
	net.PacketConn
	*siege
}

func (d deaf) shake() {
	defer d.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 150*time.Millisecond)
	defer cancel()
	conf := &tls.Config{NextProtos: []string{"sheaf/1"}, CurvePreferences: []tls.CurveID{tls.X25519}}
	_, _ = quic.Dial(ctx, d, net.UDPAddrFromAddrPort(d.To), conf, nil)
}

func (d deaf) ReadFrom(b []byte) (int, net.Addr, error) {
	const retry = 0xf0 // RFC 9000 section 17.2.5
	for {
		if n, from, err := d.PacketConn.ReadFrom(b); err != nil || b[0]&retry == retry && !d.Spoofed {
			return n, from, err
		}
	}
}

func (d deaf) WriteTo(b []byte, to net.Addr) (int, error) {
	if d.Garbled {
		b = slices.Clone(b)
		b[len(b)-1]++
	}
	return d.PacketConn.WriteTo(b, to)
}

// firstCalls are those of peers that have never been connected, 50 in a second.
type firstCalls struct {
	Endpoint, Fingerprint string
	Calls                 []firstCall
}

type firstCall struct {
	Key      string // a path
	From     netip.Addr
	Carriers []tunnel.Carrier
}

// callFirst returns how long it took each until the gateway spoke on a lane, or
// hangGuard if it did not.
func callFirst(a firstCalls) ([]time.Duration, error) {
	f, err := tunnel.ParseFingerprint(a.Fingerprint)
	if err != nil {
		return nil, err
	}
	sayReady()
	took := slices.Repeat([]time.Duration{hangGuard}, len(a.Calls))
	var all sync.WaitGroup
	defer all.Wait()
	for i, c := range a.Calls {
		key, err := tunnel.LoadKey(c.Key)
		if err != nil {
			return nil, err
		}
		t, err := tunnel.New(tunnel.Config{
			Key: key, Carriers: c.Carriers, Network: callingFrom{addr: c.From}, Logger: slog.New(slog.DiscardHandler),
			Peers: []tunnel.PeerConfig{{Name: "hub", Fingerprints: []tunnel.Fingerprint{f}, Endpoint: a.Endpoint}},
		})
		if err != nil {
			return nil, err
		}
		all.Go(func() {
			defer t.Close()
			begin := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), hangGuard)
			defer cancel()
			if l, err := t.Peer("hub").Lane(ctx, tunnel.ClassMessages); err == nil {
				_ = l.SetReadDeadline(begin.Add(hangGuard))
				if _, err := l.Read(make([]byte, 1)); err == nil {
					took[i] = time.Since(begin)
				}
			}
		})
		time.Sleep(20 * time.Millisecond)
	}
	return took, nil
}

// callingFrom is the host's network for a tunnel that only calls, from one address.
type callingFrom struct {
	tunnel.Network
	addr netip.Addr
}

func (callingFrom) PathMTU(net.Addr) int { return 0 }

func (n callingFrom) Source(net.Addr) netip.Addr { return n.addr }

func (n callingFrom) ListenUDP(network, _ string) (tunnel.UDPConn, error) {
	c, err := net.ListenUDP(network, &net.UDPAddr{IP: n.addr.AsSlice()})
	return callingUDP{c}, err
}

func (n callingFrom) DialTCP(ctx context.Context, address string, _ int) (tunnel.TCPConn, error) {
	c, err := dialerFrom(n.addr).DialContext(ctx, "tcp", address)
	tcp, _ := c.(*net.TCPConn)
	return callingTCP{tcp}, err
}

type callingUDP struct{ *net.UDPConn }

func (c callingUDP) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	return ipv4.NewPacketConn(c.UDPConn).ReadBatch(ms, flags)
}

type callingTCP struct{ *net.TCPConn }

func (callingTCP) Info() (tunnel.TCPInfo, bool) { return tunnel.TCPInfo{}, false }
