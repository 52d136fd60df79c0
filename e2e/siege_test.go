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

// A siege is a flood of unauthenticated connections to a gateway's port. It lasts at most two minutes.
type siege struct {
	To      netip.AddrPort
	First   netip.Addr // First is the first source address.
	Sources int
	Idle    int  // Idle is the number of silent TCP connections, which reopen at up to 1,000 per second.
	Spoofed bool // Spoofed ignores all QUIC replies, including Retry.
	Garbled bool // Garbled corrupts the QUIC packets, so that decryption fails.
}

// siegeRate is the number of QUIC handshakes per second if Idle is zero.
const siegeRate = 400

// besiege runs a siege and returns its rate of connection attempts per second.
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
	time.Sleep(time.Second) // Let the flood fill all handshake slots.
	sayReady()
	untilTold()
	return float64(calls.Load()) / time.Since(begin).Seconds(), nil
}

// A deaf socket drops all incoming packets except Retry, so its handshake never completes.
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

// firstCalls describes peers that connect for the first time, at a rate of 50 per second.
type firstCalls struct {
	Endpoint, Fingerprint string
	Calls                 []firstCall
}

type firstCall struct {
	Key      string // a path
	From     netip.Addr
	Carriers []tunnel.Carrier
}

// callFirst returns each peer's time until the gateway first sent data on a lane, or hangGuard if it never
// did.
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

// callingFrom is a tunnel.Network that only dials, from a fixed source address.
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
