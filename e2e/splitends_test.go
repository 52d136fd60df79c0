package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/engine/status"
)

// Split mode preserves TCP semantics for every kind of endpoint: a TUN interface over IPv4 and IPv6, a
// forward at the site, and [terminate] at the hub.
func TestSplitEnds(t *testing.T) {
	concurrently(t)
	for _, c := range []struct {
		name                     string
		ipv6, forward, terminate bool
	}{
		{name: "tun"},
		{name: "tun over IPv6", ipv6: true},
		{name: "forward to tun", forward: true},
		{name: "tun to terminate", terminate: true},
		{name: "forward to terminate", forward: true, terminate: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2)
			o := tunnelOptions{offload: true, ports: map[*site]string{}}
			if c.terminate {
				o = l.terminating()
			}
			p := splitPath{client: l.clients().lan, from: l.clients().host4, server: l.brokerAddress()}
			if c.ipv6 {
				p.from, p.server = l.clients().host6, netip.AddrPortFrom(l.broker().host6, 1883)
			}
			p.entry = p.server
			if c.forward {
				p.entry = netip.MustParseAddrPort("127.0.0.1:1883")
				p.client, p.from = l.clients().gw, p.entry.Addr()
				o.ports[l.clients()] = fmt.Sprintf("address = %q\n[[forward]]\nfrom = \"tcp:%s\"\nto = %q\n", l.clients().own4, p.entry, p.server)
			}
			p.splitLab = l.split(o, "")
			p.wantRefusal()
			opened := int(p.site.splitStatus().Opened)
			p.wantStreams()
			l.broker().mosquitto()
			p.client.mosquittoRoundTrip("-h", p.entry.Addr().String(), "-q", "2")
			p.wantOpened(opened + 6)
			p.wantReleased()
		})
	}
}

// A splitPath leads from a client, which connects to entry, to a server behind the hub.
type splitPath struct {
	*splitLab
	client        *node
	from          netip.Addr
	entry, server netip.AddrPort
}

func (p *splitPath) dial() (net.Conn, error) {
	return p.client.dial(p.from)(p.t.Context(), "tcp", p.entry.String())
}

// wantRefusal checks that a client and doctor both learn that nothing listens at the server's address.
func (p *splitPath) wantRefusal() {
	p.t.Helper()
	if out, err := p.site.sheaf("doctor", "-c", p.site.config, p.server.String()); err == nil || !strings.Contains(out, "refuses connections") {
		p.t.Errorf("doctor without a server: %v\n%s", err, out)
	}
	conn, err := p.dial()
	if err == nil {
		conn.Close()
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		p.t.Errorf("without a server: got %v, want a refusal", err)
	}
	failed := uint64(1)
	if p.entry != p.server { // A forward does not listen while its server is down.
		failed = 0
	}
	p.hub.awaitSplit(fmt.Sprint(failed, " failed connections"), func(s status.Split) bool { return s.Failed == failed })
}

// wantStreams opens four connections. Each host in turn half-closes after a large transfer and
// still gets a large answer, and each in turn resets.
func (p *splitPath) wantStreams() {
	p.t.Helper()
	var listener net.Listener
	p.orFatal(p.broker().lan.inside(func() (err error) { listener, err = net.Listen("tcp", p.server.String()); return err }))
	defer listener.Close()
	accept := func() net.Conn {
		p.orFatal(listener.(*net.TCPListener).SetDeadline(time.Now().Add(hangGuard)))
		conn, err := listener.Accept()
		p.orFatal(err)
		return conn
	}
	if p.entry != p.server {
		accept().Close() // This is the forward's probe.
		p.site.awaitOutput("server is reachable", 1)
	}
	connect := func() (ends [2]*net.TCPConn) {
		client, err := p.dial()
		p.orFatal(err)
		server := accept() // The client has sent nothing, as in protocols whose server speaks first.
		for i, c := range []net.Conn{client, server} {
			c.SetDeadline(time.Now().Add(longestTimer))
			ends[i] = c.(*net.TCPConn)
		}
		return ends
	}
	for first := range 2 {
		ends := connect()
		a, b := ends[first], ends[1-first]
		p.orFatal(transferAndClose(a, b), transferAndClose(b, a), a.Close(), b.Close())

		ends = connect()
		a, b = ends[first], ends[1-first]
		_, err := io.WriteString(a, "last words")
		p.orFatal(err)
		_, err = io.ReadFull(b, make([]byte, len("last words")))
		p.orFatal(err, a.SetLinger(0), a.Close())
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			p.t.Errorf("after a reset from %v: got %v", a.LocalAddr(), err)
		}
		b.Close()
	}
}

// transferAndClose sends more random bytes than a stream may buffer, and then half-closes.
func transferAndClose(from, to *net.TCPConn) error {
	want := make([]byte, 1<<20)
	rand.Read(want)
	written := make(chan error, 1)
	go func() {
		_, err := from.Write(want)
		written <- errors.Join(err, from.CloseWrite())
	}()
	got, err := io.ReadAll(to)
	if err != nil || !bytes.Equal(got, want) {
		return errors.Join(fmt.Errorf("from %v: the %d bytes that arrived are not the %d that were sent", from.LocalAddr(), len(got), len(want)), err)
	}
	return <-written
}

// The connections of a virtual machine are split too.
func TestSplitGuest(t *testing.T) {
	sideBySide(t)
	base, at, k := newLab(t, 2), seat{1, 1}, kinds[0]
	l := base.split(tunnelOptions{ports: map[*site]string{base.clients(): base.guestTables(1, 1, "")}}, `window = "300ms"`)
	broker := l.broker().mosquittoWith(nil, "log_type notice")
	h := &hypervisor{lab: base, guests: []*guest{l.clients().gw.boot(machine{name: "guest", nics: l.nics(at)})}}
	h.use(k)
	for qos := range byte(2) { // The guest uses IPv6 at QoS 1.
		c := h.converse(fmt.Sprint("guest", qos), qos)
		c.publish(10, brisk)
		c.settled()
		c.end()
		broker.awaitOutput(fmt.Sprintf("New client connected from %v:", at.addresses(k)[qos]), 1)
	}
	l.wantOpened(2)
	l.wantReleased()
}

// With the broker's key log, the gateways see the messages inside split TLS connections.
func TestSplitTLSKeyLog(t *testing.T) {
	sideBySide(t)
	base := newLab(t, 2)
	p, keylog := base.newPKI(), base.newKeyLog()
	base.broker().mosquittoWith(base.preloading(keylog), p.listener(base.secureBroker())...)
	l := base.split(tunnelOptions{offload: true, tables: base.opening(base.broker(), keylog, false, base.secureBroker())}, "")
	l.wantFanOuts(fanout{protocol: "mqtt", broker: l.secureBroker(), tls: &credentials{Authority: p.path("ca.pem")}},
		fanout{protocol: "mqtt", qos: 1, broker: l.secureBroker(), tls: &credentials{Authority: p.path("ca.pem"), Max: tls.VersionTLS12}})
	for _, g := range []*gateway{l.site, l.hub} {
		if messages, events := g.told(stateTally); messages == 0 {
			t.Errorf("%s has decrypted no message: %+v", g.name, events)
		}
	}
}
