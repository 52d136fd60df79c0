//go:build linux

package simulate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/testbed/logtest"
	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel"
)

// A cluster is one site with three hubs, connected over QUIC in virtual time.
type cluster struct {
	t     *testing.T
	delay time.Duration
	site  *member
	hubs  []*member
	log   logtest.Buffer
	// toHosts receives the packets that the gateways deliver, borrowed for the call. If it is set, they use split mode.
	toHosts func(from *member, packet []byte)

	network *memnet.Network
}

// A member is a gateway of a cluster. It is also that gateway's port and network.
type member struct {
	*engine.Gateway
	c         *cluster
	udp       *memnet.Host // udp has the UDP sockets. It is nil until the first start.
	addr      netip.Addr
	key       tunnel.Fingerprint
	keyFile   string
	ctx       context.Context
	terminate context.CancelFunc
	input     chan []byte
	uplink    chan func()
	traffic   chan struct{} // traffic wakes the stack of split mode.

	wanDown, lanDown atomic.Bool
	// linkBytes counts the IP bytes from and to the member, including those that are lost.
	linkBytes atomic.Int64
	// delivered is when the gateway last delivered a datagram, in Unix nanoseconds.
	delivered atomic.Int64
}

const clusterBroker = "10.1.0.1:1883"

func newCluster(t *testing.T, rtt time.Duration, profile config.Profile) *cluster {
	c := &cluster{t: t, delay: rtt / 2}
	c.start(profile)
	return c
}

// start starts the gateways, and waits until the site has connected.
func (c *cluster) start(profile config.Profile) {
	t, rtt := c.t, 2*c.delay
	c.network = memnet.New()
	t.Cleanup(func() {
		time.Sleep(minute) // The packets in flight arrive.
		if c.log.Count("cloned key") > 0 || t.Failed() {
			t.Errorf("log:\n%s", &c.log)
		}
	})
	c.site, c.hubs = c.newMember(1), []*member{c.newMember(2), c.newMember(3), c.newMember(4)}
	site := fmt.Sprintf("profile = %q\n", profile)
	for _, h := range c.hubs {
		h.start(fmt.Sprintf("profile = %q\nlisten = ':4747'\ntun.routes = 'connected'\nhealth.connect = %q\n"+
			"[[peer]]\nname = 'site'\nfingerprint = %q\nallowed = '10.0.0.0/16'", profile, clusterBroker, c.site.key))
		site += fmt.Sprintf("[[peer]]\nname = %q\nendpoint = '%[1]s:4747'\nfingerprint = %q\ngroup = 'hubs'\nallowed = '10.1.0.0/16'\n", h.addr, h.key)
	}
	c.site.start(site)
	time.Sleep(10*sec + 10*rtt)
}

func (c *cluster) newMember(n byte) *member {
	key, err := tunnel.GenerateKey()
	must(err)
	m := &member{
		c: c, addr: netip.AddrFrom4([4]byte{192, 0, 2, n}), key: key.Fingerprint(), keyFile: filepath.Join(c.t.TempDir(), "key"),
		input: make(chan []byte, deviceQueue), uplink: make(chan func(), deviceQueue), traffic: make(chan struct{}, 1),
	}
	must(key.Save(m.keyFile))
	m.ctx, m.terminate = context.WithCancel(c.t.Context())
	return m
}

func (m *member) config(settings string) *engine.Config {
	cfg, err := config.Parse(fmt.Appendf(nil, "key = %q\ncontrol = 'off'\ncarrier = ['quic']\ntun.address = '10.99.0.1/24'\n%s", m.keyFile, settings))
	must(err)
	return cfg
}

func (m *member) start(settings string) {
	if m.c.toHosts != nil {
		settings += "\n[split]"
	}
	if m.udp == nil {
		m.udp = m.c.network.AddHost(memnet.HostConfig{Addr: m.addr, Uplink: m.sendUDP, ReceiveQueue: socketQueue})
	}
	var err error
	m.Gateway, err = engine.NewOn(m.config(settings), m.c.log.Logger().With(slog.Any("at", m.addr)), m, m)
	must(err)
	if m.c.toHosts != nil {
		go runSplitStack(m.ctx, m.Gateway, m.traffic)
	}
	go func() {
		must(errors.Join(m.Run(m.ctx), m.Gateway.Close()))
		m.uplink <- nil
	}()
	go func() {
		for deliver := <-m.uplink; deliver != nil; deliver = <-m.uplink {
			deliver()
		}
	}()
}

// announces reports whether a router would have a route to the site through this hub.
func (m *member) announces() bool {
	return m.ctx.Err() == nil && !m.lanDown.Load() && m.Status().Peers[0].Connected
}

// active returns the only hub that announces the site.
func (c *cluster) active() *member {
	c.t.Helper()
	hubs := slices.DeleteFunc(slices.Clone(c.hubs), func(h *member) bool { return !h.announces() })
	if len(hubs) != 1 {
		c.t.Fatalf("%d hubs announce the site", len(hubs))
	}
	return hubs[0]
}

// send passes the gateway a datagram from the host at site 0 or 1 to the other one.
func (m *member) send(from int) {
	p := make(header.IPv4, header.IPv4MinimumSize+header.UDPMinimumSize)
	p.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(p)), TTL: 64, Protocol: uint8(header.UDPProtocolNumber),
		SrcAddr: hostAddr(from, false), DstAddr: hostAddr(1-from, false),
	})
	header.UDP(p.Payload()).Encode(&header.UDPFields{SrcPort: 1883, DstPort: 1883, Length: header.UDPMinimumSize})
	m.input <- p
}

func (m *member) BatchSize() int { return 1 }
func (m *member) Close() error   { return nil }

func (m *member) Read(bufs [][]byte, sizes []int) (int, error) {
	select {
	case p := <-m.input:
		sizes[0] = copy(bufs[0], p)
		m.noteTraffic()
		return 1, nil
	case <-m.ctx.Done():
		return 0, os.ErrClosed
	}
}

func (m *member) noteTraffic() {
	select {
	case m.traffic <- struct{}{}:
	default:
	}
}

func (m *member) Write(packets [][]byte) error {
	if m.c.toHosts != nil {
		m.noteTraffic()
		for _, p := range packets {
			m.c.toHosts(m, p)
		}
		return nil
	}
	if header.IPv4(packets[0]).TransportProtocol() == header.UDPProtocolNumber && !m.lanDown.Load() {
		m.delivered.Store(time.Now().UnixNano())
	}
	return nil
}

func (m *member) PathMTU(net.Addr) int                         { return 0 }
func (m *member) Source(net.Addr) netip.Addr                   { return m.addr }
func (m *member) ListenTCP(string) (tunnel.TCPListener, error) { return nil, errors.ErrUnsupported }

type brokerConn struct{ tunnel.TCPConn }

func (brokerConn) Close() error { return nil }

// DialTCP serves the health check.
func (m *member) DialTCP(ctx context.Context, address string, _ int) (tunnel.TCPConn, error) {
	if m.lanDown.Load() || address != clusterBroker {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return brokerConn{}, nil
}

func (m *member) ListenUDP(network, address string) (tunnel.UDPConn, error) {
	return m.udp.ListenUDP(network, address)
}

func (m *member) sendUDP(p memnet.Packet) {
	c, to := m.c, m.c.site
	if m == c.site {
		to = c.hubs[p.To.Addr().As4()[3]-2]
	}
	size := int64(header.IPv4MinimumSize + header.UDPMinimumSize + len(p.Payload))
	m.linkBytes.Add(size)
	to.linkBytes.Add(size)
	arrival := time.Now().Add(c.delay)
	if !m.wanDown.Load() && !to.wanDown.Load() {
		m.uplink <- func() {
			time.Sleep(time.Until(arrival))
			c.network.Deliver(p)
		}
	}
}
