//go:build linux

package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
)

// Split mode preserves TCP semantics for every kind of endpoint: a TUN interface over IPv4 and IPv6, a
// forward at the site, and [terminate] at the hub.
func TestSplitEnds(t *testing.T) {
	lab.ParallelUnlimited(t)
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
			lab.Parallel(t)
			l := lab.New(t, 2)
			o := lab.TunnelOptions{Offload: true, Ports: map[*lab.Site]string{}}
			if c.terminate {
				o = userspaceOptions(l)
			}
			p := splitPath{client: l.Clients().LAN, from: l.Clients().Host4, server: l.BrokerAddress()}
			if c.ipv6 {
				p.from, p.server = l.Clients().Host6, netip.AddrPortFrom(l.Broker().Host6, 1883)
			}
			p.entry = p.server
			if c.forward {
				p.entry = netip.MustParseAddrPort("127.0.0.1:1883")
				p.client, p.from = l.Clients().Router, p.entry.Addr()
				o.Ports[l.Clients()] = fmt.Sprintf("address = %q\n[[forward]]\nfrom = \"tcp:%s\"\nto = %q\n", l.Clients().Tunnel4, p.entry, p.server)
			}
			p.SplitLab = l.Split(o, "")
			p.wantRefusal()
			opened := int(p.Site.SplitStatus().Opened)
			p.wantStreams()
			l.Broker().StartMosquitto()
			p.client.MosquittoRoundTrip("-h", p.entry.Addr().String(), "-q", "2")
			p.WantOpened(opened + 6)
			p.WantReleased()
		})
	}
}

// A splitPath leads from a client, which connects to entry, to a server behind the hub.
type splitPath struct {
	*lab.SplitLab
	client        *lab.Node
	from          netip.Addr
	entry, server netip.AddrPort
}

func (p *splitPath) dial() (net.Conn, error) {
	return p.client.Dial(p.from)(p.T.Context(), "tcp", p.entry.String())
}

// wantRefusal checks that a client and doctor both learn that nothing listens at the server's address.
func (p *splitPath) wantRefusal() {
	p.T.Helper()
	if out, err := p.Site.Sheaf("doctor", "-c", p.Site.Config, p.server.String()); err == nil || !strings.Contains(out, "refuses connections") {
		p.T.Errorf("doctor without a server: %v\n%s", err, out)
	}
	conn, err := p.dial()
	if err == nil {
		conn.Close()
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		p.T.Errorf("without a server: got %v, want a refusal", err)
	}
	failed := uint64(1)
	if p.entry != p.server { // A forward does not listen while its server is down.
		failed = 0
	}
	p.Hub.AwaitSplit(fmt.Sprint(failed, " failed connections"), func(s status.Split) bool { return s.Failed == failed })
}

// wantStreams opens four connections. Each host in turn half-closes after a large transfer and
// still gets a large answer, and each in turn resets.
func (p *splitPath) wantStreams() {
	p.T.Helper()
	listener := p.Broker().LAN.Listen(p.server)
	defer listener.Close()
	accept := func() net.Conn {
		p.OrFatal(listener.(*net.TCPListener).SetDeadline(time.Now().Add(lab.HangGuard)))
		conn, err := listener.Accept()
		p.OrFatal(err)
		return conn
	}
	if p.entry != p.server {
		accept().Close() // This is the forward's probe.
		p.Site.AwaitOutput("server is reachable")
	}
	connect := func() (ends [2]*net.TCPConn) {
		client, err := p.dial()
		p.OrFatal(err)
		server := accept() // The client has sent nothing, as in protocols whose server speaks first.
		for i, c := range []net.Conn{client, server} {
			c.SetDeadline(time.Now().Add(lab.LongestTimer))
			ends[i] = c.(*net.TCPConn)
		}
		return ends
	}
	for first := range 2 {
		ends := connect()
		a, b := ends[first], ends[1-first]
		p.OrFatal(transferAndClose(a, b), transferAndClose(b, a), a.Close(), b.Close())

		ends = connect()
		a, b = ends[first], ends[1-first]
		_, err := io.WriteString(a, "last words")
		p.OrFatal(err)
		_, err = io.ReadFull(b, make([]byte, len("last words")))
		p.OrFatal(err, a.SetLinger(0), a.Close())
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			p.T.Errorf("after a reset from %v: got %v", a.LocalAddr(), err)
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
