package engine

import (
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sheaf/engine/internal/routing/peers"
	"sheaf/internal/store/siteidentity/identitytest"
	"sheaf/netstack/certtest"
)

// A stallingBroker is a TLS server that can keep dials waiting. It answers a client's first byte with its common name.
type stallingBroker struct {
	*net.TCPListener
	stalled sync.Mutex
	seen    sync.Map // seen has the common name of each client certificate as a key.
}

func startStallingBroker(t *testing.T, caFile string) *stallingBroker {
	ca := certtest.NewCA(t, "brokers")
	certtest.WriteFile(t, caFile, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	cfg := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"127.0.0.1"}})}, ClientAuth: tls.RequestClientCert}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	b := &stallingBroker{TCPListener: l}
	serve := func(c *tls.Conn) {
		defer c.Close()
		_, _ = c.Read(make([]byte, 1))
		name := "anonymous"
		if chain := c.ConnectionState().PeerCertificates; len(chain) > 0 {
			name = chain[0].Subject.CommonName
		}
		b.seen.Store(name, true)
		_, _ = io.WriteString(c, name)
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			b.stalled.Lock()
			go serve(tls.Server(c, cfg))
			b.stalled.Unlock()
		}
	}()
	return b
}

// stall fills the listener's backlog, so that the kernel drops further SYNs until resume is called.
func (b *stallingBroker) stall(t *testing.T) (resume func()) {
	b.setBacklog(t, 0)
	b.stalled.Lock()
	dial(t, b.Addr().String()) // The pending Accept takes this connection.
	dial(t, b.Addr().String())
	return func() {
		b.setBacklog(t, syscall.SOMAXCONN)
		b.stalled.Unlock()
	}
}

func (b *stallingBroker) setBacklog(t *testing.T, n int) {
	raw, err := b.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { err = syscall.Listen(int(fd), n) })
	}
	if err != nil {
		t.Fatal(err)
	}
}

// renumber replaces the start of a site's prefix in its file, and applies the change.
func (h *identityHub) renumber(site, from, to string) {
	h.t.Helper()
	path := filepath.Join(h.g.cfg.PeersDir, site+".toml")
	text, err := os.ReadFile(path)
	if err != nil {
		h.t.Fatal(err)
	}
	certtest.WriteFile(h.t, path, []byte(strings.ReplaceAll(string(text), from, to)))
	if err := h.g.routing.roster.Sync(site); err != nil {
		h.t.Fatal(err)
	}
}

// A stream can reach the upstream at any step of a move, including the one at which the prefix has no owner.
func TestStreamKeepsItsSiteWhileThePrefixMoves(t *testing.T) {
	h := startIdentityHub(t, tls.RequestClientCert, "[split]")
	h.startSite("north")
	h.startSite("south")
	north, south, client := h.g.path.peers.ByName("north"), h.g.path.peers.ByName("south"), netip.MustParseAddr("10.128.0.5")
	check := func(step string, owner *peers.Peer) {
		if h.g.termination.siteOf(client, north.Split) != north {
			t.Errorf("%s, north's stream does not belong to north", step)
		}
		if h.g.termination.siteOf(client, nil) != owner {
			t.Errorf("%s, a connection in packet mode does not belong to the owner of its address", step)
		}
	}
	check("before the move", north)
	h.renumber("north", "10.128.0.", "10.128.9.")
	check("during the move", nil)
	h.renumber("south", "10.128.1.", "10.128.0.")
	check("after the move", south)
}

// Neither site's identity is safe to use once the prefix has moved. The old owner may have sent data already,
// and the new owner receives the connection's packets.
func TestPrefixMovesWhileTheHubDials(t *testing.T) {
	dir := t.TempDir()
	broker := startStallingBroker(t, filepath.Join(dir, "ca.crt"))
	h := startIdentityHubFor(t, dir, broker.Addr(), "[split]")
	north, south := h.startSite("north"), h.startSite("south")
	h.wantName("north", "anonymous")
	h.wantName("south", "anonymous")
	identitytest.Give(t, h.store, north, "pump", time.Time{})
	identitytest.Give(t, h.store, south, "valve", time.Time{})

	streams := h.g.path.peers.ByName("north").Split
	eventually(t, "north has no connection", func() bool { return streams.Status().Connections == 0 })
	resume := broker.stall(t)
	const devices = 40 // The hub dials for 32 devices of a site at once, so the others reach the upstream only after the move.
	for range devices {
		_, _ = dial(t, h.sites["north"]).Write([]byte{0})
	}
	eventually(t, "the hub dials for north", func() bool { return streams.Status().Connections == devices })
	h.renumber("north", "10.128.0.", "10.128.9.")
	h.renumber("south", "10.128.1.", "10.128.0.")
	resume()

	eventually(t, "the hub has refused the connections", func() bool {
		if _, ok := broker.seen.Load("valve"); ok {
			t.Fatal("north's device has used south's identity")
		}
		u := h.g.Status().Upstreams[0]
		// On a slow machine, the stall can outlast the timeout of the first dials.
		return u.Failed["no identity"]+u.Failed["timeout"] >= devices && strings.Contains(u.LastError, "has moved to another site")
	})
	h.wantName("south", "valve")
}
