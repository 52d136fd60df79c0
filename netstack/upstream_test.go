//go:build !slim

package netstack

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/internal/testbed/certtest"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/nettest"
)

// newUpstream terminates TLS before an upstream, and returns the channel of reported outcomes.
func newUpstream(t *testing.T, client *tls.Config, handle func(tcpConn)) (*terminationTest, chan error) {
	outcomes := make(chan error, 16)
	return kernel.newTermination(t, handle, func(_ *tls.Config, backend *TLSFrontConfig, cfg *TerminateConfig) {
		u := &Upstream{Address: backend.To.String(), Report: func(err error) { outcomes <- err }}
		if client != nil {
			u.TLS = func(UpstreamClient) (*tls.Config, error) { return client, nil }
		}
		cfg.Upstreams = map[netip.AddrPort]*Upstream{netip.AddrPortFrom(nettest.Server4, 1883): u}
	}), outcomes
}

func upstreamConfigs(t *testing.T) (client, server *tls.Config) {
	ca := certtest.NewCA(t, "upstream")
	return &tls.Config{ServerName: "managed.test", RootCAs: ca.Pool()},
		&tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"managed.test"}})}}
}

func tlsEcho(cfg *tls.Config) func(tcpConn) {
	return func(raw tcpConn) {
		c := tls.Server(raw, cfg)
		defer c.Close()
		io.Copy(c, c)
	}
}

func TestUpstreamCarriesData(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		client, server := upstreamConfigs(t)
		server.MaxVersion = version
		ft, outcomes := newUpstream(t, client, tlsEcho(server))
		c, _ := ft.dial(t, ft.client())
		c.Write([]byte{1})
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatalf("a record of one byte: %v", err)
		}
		waitFor(t, "the idle connection to hold no chunk", func() bool { return ft.brokers.memory.Buffered() == 0 })
		data := make([]byte, 3<<20)
		rand.Read(data)
		go func() {
			c.Write(data)
			c.CloseWrite()
		}()
		if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, data) {
			t.Errorf("received %d of %d bytes: %v", len(got), len(data), err)
		}
		if len(outcomes) != 1 || <-outcomes != nil {
			t.Error("the connection was not reported once as a success")
		}
	}
}

// A ping overtakes only messages that wait for a quota.
func TestUpstreamIsPacedByItsServerName(t *testing.T) {
	const ping = "\xc0\x00"
	sent := "\x10\x00" + strings.Repeat("\x30\x01x", 100) + ping
	for name, wantPaced := range map[string]bool{"a.emqxsl.com": true, "a.emqxcloud.com": false} {
		ca := certtest.NewCA(t, "upstream")
		server := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{name}})}}
		ft, _ := newUpstream(t, &tls.Config{ServerName: name, RootCAs: ca.Pool()}, tlsEcho(server))
		c, _ := ft.dial(t, ft.client())
		io.WriteString(c, sent)
		got, err := bufio.NewReader(c).ReadString(ping[0])
		if isPaced := len(got) < len(sent)-1; err != nil || isPaced != wantPaced {
			t.Errorf("%s: the ping came after %d of %d bytes (%v), want pacing to be %t", name, len(got), len(sent), err, wantPaced)
		}
	}
}

func TestUpstreamFailures(t *testing.T) {
	client, server := upstreamConfigs(t)
	_, untrusted := upstreamConfigs(t)
	reply := func(text string) func(tcpConn) {
		return func(c tcpConn) {
			c.Read(make([]byte, 4096))
			io.WriteString(c, text)
			c.Close()
		}
	}
	for _, test := range []struct {
		client *tls.Config
		server func(tcpConn)
		want   string
	}{
		{client, tlsEcho(untrusted), "unknown authority"},
		{client, reply("INFO {}\r\n"), "does not look like a TLS handshake"},
		{client, reply(""), "without a reply"},
		{nil, tlsEcho(server), "without a reply"},
		{nil, reply("\x15\x03\x03\x00\x02\x02\x46"), "expects TLS"},
	} {
		ft, outcomes := newUpstream(t, test.client, test.server)
		c, _ := ft.dial(t, ft.client())
		io.WriteString(c, "password")
		if got, _ := io.ReadAll(c); string(got) == "password" {
			t.Errorf("%s: the server received the data", test.want)
		}
		if len(outcomes) != 1 {
			t.Errorf("%s: %d outcomes", test.want, len(outcomes))
		} else if err := <-outcomes; !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("reported %v, want %q", err, test.want)
		}
	}
}

func TestUpstreamReportsTheMemoryLimit(t *testing.T) {
	client, server := upstreamConfigs(t)
	for shortfall, want := range []error{nil, ErrUpstreamLimit} {
		ft, outcomes := newUpstream(t, client, tlsEcho(server))
		waitFor(t, "the probe to end", func() bool { return ft.brokers.memory.Admitted() == 0 })
		ft.brokers.SetMemory(budget.ConnectionCost + 2*budget.TLSCost - int64(shortfall))
		if c, err := tls.Dial("tcp", ft.addr, ft.client()); err == nil {
			echoOnce(t, c, "hello")
			c.Close()
		}
		waitFor(t, "an outcome", func() bool { return len(outcomes) > 0 })
		if err := <-outcomes; !errors.Is(err, want) {
			t.Errorf("reported %v, want %v", err, want)
		}
	}
}

func TestTLSUpstreamIsResetIfTheClientsHandshakeIsCutShort(t *testing.T) {
	client, _ := upstreamConfigs(t)
	ended := make(chan error, 2)
	ft, _ := newUpstream(t, client, func(c tcpConn) {
		_, err := io.ReadAll(c)
		ended <- err
	})
	<-ended // This was the forwarder's probe.
	cfg := ft.client()
	cfg.VerifyConnection = func(tls.ConnectionState) error { return ft.brokers.terminator(nettest.Server4).Close() }
	c, _ := ft.dial(t, cfg)
	_ = c.Handshake() // Its last flight may or may not precede the reset.
	if err := <-ended; !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("the server got %v", err)
	}
}
