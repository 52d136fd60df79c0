package engine

import (
	"context"
	"crypto/tls"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine/fleet/siteidentity/identitytest"
	"sheaf/engine/routing/peers"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel"
)

// A stallingNetwork can keep the TCP dials to one address waiting.
type stallingNetwork struct {
	*memnet.Network
	address   string
	isStalled atomic.Bool
	resumed   chan struct{}
}

func (n *stallingNetwork) DialTCP(ctx context.Context, address string, mss int) (tunnel.TCPConn, error) {
	if address == n.address && n.isStalled.Load() {
		select {
		case <-n.resumed:
		case <-ctx.Done():
		}
	}
	return n.Network.DialTCP(ctx, address, mss)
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
	inMemory(t, func(t *memoryTest) {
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
	})
}

// Neither site's identity is safe to use once the prefix has moved. The old owner may have sent data already,
// and the new owner receives the connection's packets.
func TestPrefixMovesWhileTheHubDials(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		dir := t.TempDir()
		var seen sync.Map // seen has the common name of each client certificate as a key.
		broker := startTLSBroker(t, filepath.Join(dir, "ca.crt"), tls.RequestClientCert, func(c *tls.Conn) {
			name := awaitClientName(c)
			seen.Store(name, true)
			_, _ = io.WriteString(c, name)
		})
		dials := &stallingNetwork{Network: t.network, address: broker.String(), resumed: make(chan struct{})}
		t.forGateways.tunnel = dials
		h := startIdentityHubFor(t, dir, broker, "[split]")
		north, south := h.startSite("north"), h.startSite("south")
		h.wantName("north", "anonymous")
		h.wantName("south", "anonymous")
		identitytest.Give(t, h.store, north, "pump", time.Time{}, siteDevice)
		identitytest.Give(t, h.store, south, "valve", time.Time{}, siteDevice)

		streams := h.g.path.peers.ByName("north").Split
		eventually(t, "north has no connection", func() bool { return streams.Status().Connections == 0 })
		dials.isStalled.Store(true)
		const devices = 40 // The hub dials for 32 devices of a site at once, so the others reach the upstream only after the move.
		for range devices {
			_, _ = dial(t, h.sites["north"]).Write([]byte{0})
		}
		eventually(t, "the hub dials for north", func() bool { return streams.Status().Connections == devices })
		h.renumber("north", "10.128.0.", "10.128.9.")
		h.renumber("south", "10.128.1.", "10.128.0.")
		close(dials.resumed)

		eventually(t, "the hub has refused the connections", func() bool {
			if _, ok := seen.Load("valve"); ok {
				t.Fatal("north's device has used south's identity")
			}
			u := h.g.Status().Upstreams[0]
			// On a slow machine, the stall can outlast the timeout of the first dials.
			return u.Failed["no identity"]+u.Failed["timeout"] >= devices && strings.Contains(u.LastError, "has moved to another site")
		})
		h.wantName("south", "valve")
	})
}
