//go:build !slim

package adoptrelay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/status"
	"sheaf/internal/base/system"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

var (
	device = netip.MustParseAddr("10.1.0.10")
	broker = netip.MustParseAddrPort("192.0.2.3:8883")
)

// A rig is a hub with one site, whose device has a TCP/IP stack. The hub has no route for IPv6.
type rig struct {
	*Hub
	t       *testing.T
	site    Site
	devices *netstack.Stack
	// dials counts the hub's connections to servers, and writes its writes to them.
	dials, writes atomic.Int32

	mu      sync.Mutex
	dns     map[string]string
	listed  []string
	sent    []config.AdoptedServer
	changes int
	serve   func(net.Conn) // serve handles a connection to any server, or is nil if they refuse.
}

func newHub(t *testing.T, cfg *config.Config) *rig {
	r := &rig{t: t, dns: map[string]string{}}
	r.Hub = New(Config{
		Start: cfg, Log: slog.New(slog.DiscardHandler), KeyLog: io.Discard,
		Network: Network{Lookup: r.lookup, Dial: r.dial, Source: func(to net.Addr) (own netip.Addr) {
			if to.(*net.TCPAddr).IP.To4() != nil {
				own = netip.MustParseAddr("172.31.0.5")
			}
			return own
		}},
		SiteOf: func(client netip.Addr) *Site { return map[netip.Addr]*Site{device: &r.site}[client] },
		IsOwn:  func(a netip.Addr) bool { return a.String() == "192.0.2.2" },
	})
	r.Identify(&r.site, []string{"the site's key"})
	return r
}

func (r *rig) Run(ctx context.Context)    { r.Hub.Run(ctx, r.reassign) }
func (r *rig) Settle(ctx context.Context) { r.Hub.Settle(ctx, r.reassign) }

func (r *rig) reassign() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent, r.changes = r.Assign(&r.site, r.listed, 0), r.changes+1
}

// newIdleRig returns a rig that carries no packets. Virtual time cannot pass beside a real stack.
func newIdleRig(t *testing.T, cfg *config.Config) *rig {
	r := newHub(t, cfg)
	r.relay.stack.Store(new(netstack.Stack))
	return r
}

func newRig(t *testing.T, cfg *config.Config) *rig {
	r := newHub(t, cfg)
	var err error
	if r.devices, err = netstack.NewStack(netstack.StackConfig{Addresses: []netip.Prefix{netip.PrefixFrom(device, 24)}}); err != nil {
		t.Fatal(err)
	}
	var pumps sync.WaitGroup
	pumps.Go(func() { pump(r.devices, func(p [][]byte) { r.Divert(p) }) })
	pumps.Go(func() {
		if stack := r.AwaitStack(); stack != nil {
			pump(stack, r.devices.Input)
		}
	})
	t.Cleanup(func() {
		r.Close()
		r.devices.Close()
		pumps.Wait()
	})
	return r
}

func pump(from *netstack.Stack, to func([][]byte)) {
	bufs, sizes := [][]byte{make([]byte, netstack.MaxPacket)}, make([]int, 1)
	for n, err := from.Read(bufs, sizes); err == nil; n, err = from.Read(bufs, sizes) {
		to([][]byte{bufs[0][:sizes[0]]}[:n])
	}
}

func (r *rig) change(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *rig) lookup(_ context.Context, network, host string) (all []netip.Addr, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for text := range strings.FieldsSeq(r.dns[host]) {
		if a := netip.MustParseAddr(text); a.Is4() == (network == "ip4") {
			all = append(all, a)
		}
	}
	if all == nil {
		return nil, &net.DNSError{Err: "no such host", IsNotFound: true}
	}
	return all, nil
}

// dial connects to a new listener on loopback, because a pipe has neither a buffer nor a half-close.
func (r *rig) dial(context.Context, string) (net.Conn, error) {
	r.dials.Add(1)
	r.mu.Lock()
	serve := r.serve
	r.mu.Unlock()
	if serve == nil {
		return nil, system.ECONNREFUSED
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	shared := new(traffic)
	go func() {
		defer l.Close()
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			serve(serverSocket{c.(*net.TCPConn), shared})
		}
	}()
	c, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err != nil {
		return nil, err
	}
	return &hubSocket{TCPConn: c, traffic: shared, writes: &r.writes}, nil
}

// adopt replaces the site's list, as a reload does.
func (r *rig) adopt(delay time.Duration, servers ...string) {
	r.change(func() { r.listed, r.sent = servers, r.Assign(&r.site, servers, delay) })
	r.Settle(r.t.Context())
}

func (r *rig) wantSent(want string) {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := fmt.Sprint(r.sent); got != want {
		r.t.Errorf("the site is sent %s, not %s", got, want)
	}
}

func (r *rig) status() (s status.Gateway) {
	r.Report(&s)
	return s
}

func (r *rig) connect() (net.Conn, error) {
	stream, err := r.devices.Dial(r.t.Context(), netip.AddrPortFrom(device, 0), broker)
	if err != nil {
		return nil, err
	}
	guard := time.AfterFunc(time.Minute, stream.Reset)
	r.t.Cleanup(func() { guard.Stop() })
	return streamConn{stream: stream}, nil
}

// A streamConn is a stream as a net.Conn without addresses or deadlines.
type streamConn struct {
	net.Conn
	stream netstack.Stream
}

func (c streamConn) Read(b []byte) (int, error) {
	for {
		n, err := c.stream.TryRead(b)
		if !errors.Is(err, netstack.ErrWouldBlock) {
			return n, err
		}
		if err := c.stream.WaitRead(); err != nil {
			return 0, err
		}
	}
}

func (c streamConn) Write(b []byte) (int, error) { return len(b), c.stream.Send(b) }

func echo(c net.Conn) { _, _ = io.Copy(c, c) }

// exchange sends a text, and expects it back.
func exchange(c net.Conn, text string) error {
	_, _ = io.WriteString(c, text) // The read reports a broken connection.
	got := make([]byte, len(text))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != text {
		return fmt.Errorf("got %q: %w", got, err)
	}
	return nil
}

// segmentTo returns the header of a TCP segment from the device.
func segmentTo(server string) *ip.Header {
	h := new(ip.Header)
	_ = h.Parse(netstack.AppendReset(nil, netip.AddrPortFrom(device, 40000), netip.MustParseAddrPort(server), 1))
	return h
}

func TestSiteReachesExactlyItsServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newIdleRig(t, new(config.Config))
		var other Site
		r.Assign(&other, []string{"192.0.2.9:1883"}, 0)
		r.adopt(0, broker.String())
		r.wantSent("[{192.0.2.3:8883 false}]")
		for server, want := range map[string]bool{"192.0.2.3:8883": true, "192.0.2.3:22": false, "192.0.2.4:8883": false, "192.0.2.9:1883": false} {
			if r.site.Permits(segmentTo(server)) != want {
				t.Errorf("%s is permitted: %v", server, !want)
			}
		}
		h := segmentTo(broker.String())
		datagram := *h
		datagram.Proto = ip.UDP
		if r.site.Permits(&datagram) || other.Permits(h) {
			t.Error("the server is open to UDP, or to another site")
		}

		want := func(when string, permits, hasGivenBack bool) {
			t.Helper()
			synctest.Wait()
			if r.site.Permits(h) != permits || r.site.HasGivenBack(h) != hasGivenBack {
				t.Errorf("%s: permitted %v, given back %v", when, r.site.Permits(h), r.site.HasGivenBack(h))
			}
		}
		r.adopt(time.Second)
		r.adopt(0, broker.String())
		time.Sleep(time.Hour)
		want("adopted again in time", true, false)
		r.adopt(time.Second)
		r.wantSent("[]")
		time.Sleep(time.Second - 1)
		want("while the settings wait", true, false)
		time.Sleep(time.Nanosecond)
		want("once they are sent", false, true)
		time.Sleep(lingerTime)
		want("later", false, false)
		if s := r.status(); len(s.Adopted) != 1 || len(r.site.all()) != 0 {
			t.Errorf("something stays behind: %+v", s.Adopted)
		}
	})
}

func TestNamesAreFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newIdleRig(t, &config.Config{
			Enrol:     &config.Enrol{Endpoint: "gw.example.net:4747"},
			Adoptions: []config.Adoption{{Server: "MQTT.example.net:8883", To: "172.31.0.5:8883"}},
		})
		go r.Run(t.Context())
		r.change(func() {
			r.dns = map[string]string{"mqtt.example.net": "192.0.2.3 2001:db8::3", "gw.example.net": "192.0.2.3"}
		})
		r.adopt(0, "mqtt.example.net:8883")
		r.wantSent("[{192.0.2.3:8883 false}]")
		if to, _ := r.site.Backend(broker); to.String() != "172.31.0.5:8883" {
			t.Errorf("the hub dials %v for its own public address", to)
		}

		synctest.Wait()
		r.change(func() { r.dns["mqtt.example.net"], r.changes = "", 0 })
		time.Sleep(time.Hour)
		synctest.Wait()
		if faults := r.status().Adopted[0].Faults; r.changes > 0 || len(faults) != 1 || !strings.Contains(faults[0], "keep its last addresses") {
			t.Errorf("a failing DNS has caused %d changes, and the faults %q", r.changes, faults)
		}

		r.change(func() { r.dns["mqtt.example.net"] = "192.0.2.4" })
		time.Sleep(lookupInterval)
		synctest.Wait()
		r.wantSent("[{192.0.2.4:8883 false}]")
		moved := netip.MustParseAddrPort("192.0.2.4:8883")
		if to, _ := r.site.Backend(moved); to != moved || r.site.Has(broker) {
			t.Errorf("the hub dials %v for a name that has moved away", to)
		}
		if n := r.dials.Load(); n > 0 {
			t.Errorf("the hub has dialled %d times without a client", n)
		}
	})
}

func TestAddressesOfASiteAreBounded(t *testing.T) {
	r := newRig(t, new(config.Config))
	var servers []string
	for i := range settings.MaxAdopted + 1 {
		servers = append(servers, fmt.Sprint("192.0.2.3:", 1000+i))
	}
	for _, n := range []int{settings.MaxAdopted, settings.MaxAdopted + 1} {
		r.adopt(0, servers[:n]...)
		faults := r.status().Adopted[n-1].Faults
		if len(r.sent) != settings.MaxAdopted || len(r.site.Servers()) != settings.MaxAdopted || len(faults) != n-settings.MaxAdopted {
			t.Errorf("of %d servers, %d are sent, and the last has the faults %q", n, len(r.sent), faults)
		}
	}
}

func TestTablesKeepTheirServers(t *testing.T) {
	r := newRig(t, &config.Config{
		TLS:       []config.TLS{{Servers: []string{"192.0.2.3:1"}, Certificate: "crt"}, {Servers: []string{"192.0.2.3:2"}, KeyLog: "log"}},
		Upstreams: []config.Upstream{{Servers: []string{"192.0.2.3:3"}}},
	})
	r.adopt(0, "192.0.2.3:1", "192.0.2.3:2", "192.0.2.3:3")
	r.wantSent("[{192.0.2.3:1 true} {192.0.2.3:2 true} {192.0.2.3:3 false}]")
	for server, isRelayed := range map[string]bool{"192.0.2.3:1": false, "192.0.2.3:2": true, "192.0.2.3:3": false} {
		if left := r.Divert([][]byte{segmentTo(server).Packet}); len(left) == 0 != isRelayed {
			t.Errorf("%s is relayed: %v", server, !isRelayed)
		}
	}
}

func TestPacketsToTheHubItselfPassAsTheyAre(t *testing.T) {
	const own = "192.0.2.2:1883"
	reset, data := segmentTo(own), segmentTo(own)
	data.Payload()[13] = 0x10 // These flags have only ACK.
	for _, c := range []struct {
		name                  string
		cfg                   config.Config
		takesData, takesReset bool
	}{
		{"with a TUN interface", config.Config{TUN: new(config.TUN)}, false, false},
		{"with a certificate", config.Config{TUN: new(config.TUN), Adoptions: []config.Adoption{{Server: own, Certificate: t.TempDir()}}}, true, false},
		{"behind a NAT rule", config.Config{TUN: new(config.TUN), Adoptions: []config.Adoption{{Server: own, To: "10.2.0.10:1883"}}}, true, true},
		{"in userspace mode", config.Config{}, true, true},
	} {
		r := newRig(t, &c.cfg)
		r.adopt(0, own, broker.String())
		takes := func(h *ip.Header) bool { return len(r.Divert([][]byte{h.Packet})) == 0 }
		if onHost := r.status().Adopted[0].OnHost; takes(data) != c.takesData || takes(reset) != c.takesReset || onHost == nil != c.takesData {
			t.Errorf("%s: the relay takes data %v and resets %v, and the host gets %v", c.name, takes(data), takes(reset), onHost)
		}
		r.adopt(0)
		if r.site.Permits(data) || r.site.Permits(reset) == c.takesReset {
			t.Errorf("%s: after the give-back, data is permitted %v and resets %v", c.name, r.site.Permits(data), r.site.Permits(reset))
		}
	}
}

// A stack in between would go on answering for a server that has died.
func TestStreamToAnotherHostBypassesTheStack(t *testing.T) {
	own := netip.MustParseAddrPort("192.0.2.2:1883")
	r := newIdleRig(t, &config.Config{TUN: new(config.TUN)})
	r.adopt(0, broker.String(), own.String())
	for server, want := range map[netip.AddrPort]bool{broker: true, own: false} {
		if got := r.TakesStream(netip.AddrPortFrom(device, 40000), server); got != want {
			t.Errorf("the hub relays a stream to %v itself: %v", server, got)
		}
	}
}

func TestRelayDialsOnceAndEndsWithTheGrant(t *testing.T) {
	r := newRig(t, new(config.Config))
	r.adopt(0, broker.String())
	if _, err := r.connect(); !errors.Is(err, system.ECONNREFUSED) {
		t.Fatalf("the device does not see the refusal: %v", err)
	}
	if faults := r.status().Adopted[0].Faults; len(faults) != 1 || !strings.Contains(faults[0], "refused") {
		t.Errorf("the faults are %q", faults)
	}
	ended := make(chan struct{})
	r.change(func() {
		r.serve = func(c net.Conn) {
			echo(c)
			close(ended)
		}
	})
	c, err := r.connect()
	if err == nil {
		err = exchange(c, `INFO {"tls_required":true}`+"\r\n")
	}
	if s := r.status().Adopted[0]; err != nil || r.dials.Load() != 2 || s.Connections != 1 || s.Faults != nil {
		t.Fatalf("%v after %d dials: %+v", err, r.dials.Load(), s)
	}
	r.adopt(0)
	<-ended
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, system.ECONNRESET) {
		t.Errorf("the device is not reset: %v", err)
	}
}
