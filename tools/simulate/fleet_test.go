//go:build linux

package simulate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/internal/testbed/memnet"
	"sheaf/internal/testbed/netem"
	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

// A fleet is a hub and many sites, connected over QUIC. They are tunnels without an engine. All
// packets to the hub share one line, whose rate and queue stand for the hub's CPU and socket buffer.
type fleet struct {
	network *memnet.Network

	mu             sync.Mutex
	ingress        sites.Link
	toHub, fromHub *netem.Line
	bytes          int
}

var (
	fleetHub  = netip.AddrPortFrom(gatewayAddr(1), gatewayPort)
	fleetLink = sites.Link{Delay: 25 * ms, Rate: 1e9, Queue: 1e7}
)

func newFleet(t *testing.T, ingress sites.Link) *fleet {
	return &fleet{
		ingress: ingress,
		network: memnet.New(),
		toHub:   netem.NewLine(t.Context(), rand.New(rand.NewPCG(1, 1)), maxInFlight),
		fromHub: netem.NewLine(t.Context(), rand.New(rand.NewPCG(1, 2)), maxInFlight),
	}
}

// A fleetHost is the uplink of one of a fleet's tunnels.
type fleetHost struct {
	*fleet
	addr    netip.Addr
	crashed bool // The fleet's mutex guards it.
}

func (h *fleetHost) send(p memnet.Packet) {
	h.mu.Lock()
	defer h.mu.Unlock()
	line, link := h.toHub, h.ingress
	if h.addr == fleetHub.Addr() {
		line, link = h.fromHub, fleetLink
	}
	if size := (&transit{data: p.Payload}).size(); !h.crashed {
		h.bytes += size
		line.Send(link, size, func() { h.network.Deliver(p) })
	}
}

func (f *fleet) start(t *testing.T, addr netip.Addr, cfg tunnel.Config) (*tunnel.Tunnel, *fleetHost) {
	host := &fleetHost{fleet: f, addr: addr}
	cfg.Network = f.network.AddHost(memnet.HostConfig{Addr: addr, Uplink: host.send, ReceiveQueue: socketQueue})
	cfg.Carriers = []tunnel.Carrier{tunnel.QUIC}
	cfg.Logger = slog.New(slog.DiscardHandler)
	tun, err := tunnel.New(cfg)
	must(err)
	t.Cleanup(func() { tun.Close() })
	return tun, host
}

// holdLane keeps a lane open until the tunnel closes.
func holdLane(p *tunnel.Peer) {
	for {
		l, err := p.Lane(context.Background(), tunnel.ClassMessages)
		if errors.Is(err, tunnel.ErrClosed) {
			return
		}
		io.Copy(io.Discard, l)
	}
}

// crashHub connects the sites and then replaces the hub with one behind the given ingress. It
// returns the times that the sites took to return, in ascending order, and their mean bytes.
func crashHub(t *testing.T, siteCount int, ingress sites.Link) (times []time.Duration, bytes int) {
	f := newFleet(t, fleetLink)
	keys := make([]tunnel.Key, 1+siteCount)
	cfg := tunnel.Config{Listen: fleetHub.String(), StateFile: filepath.Join(t.TempDir(), "state")}
	for i := range keys {
		var err error
		keys[i], err = tunnel.GenerateKey()
		must(err)
		cfg.Peers = append(cfg.Peers, tunnel.PeerConfig{Name: fmt.Sprint(i), Fingerprints: []tunnel.Fingerprint{keys[i].Fingerprint()}})
	}
	hubAsPeer := cfg.Peers[0]
	cfg.Key, cfg.Peers, hubAsPeer.Endpoint = keys[0], cfg.Peers[1:], cfg.Listen
	hub, host := f.start(t, fleetHub.Addr(), cfg)
	for i, key := range keys[1:] {
		site, _ := f.start(t, netip.AddrFrom4([4]byte{198, 18, byte(i >> 8), byte(i)}), tunnel.Config{Key: key, Peers: []tunnel.PeerConfig{hubAsPeer}})
		go holdLane(site.Peer(hubAsPeer.Name))
		time.Sleep(10 * ms)
	}
	time.Sleep(5 * sec)

	f.mu.Lock()
	host.crashed, f.ingress, f.bytes = true, ingress, 0
	f.mu.Unlock()
	hub.Close()
	hub, _ = f.start(t, fleetHub.Addr(), cfg)
	began := time.Now()
	for _, p := range cfg.Peers {
		for !hub.Peer(p.Name).Status().Connected {
			time.Sleep(sec)
			if time.Since(began) > recoveryLimit {
				t.Fatalf("site %s has not returned", p.Name)
			}
		}
		times = append(times, hub.Peer(p.Name).Status().Since.Sub(began))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(slices.Values(times)), f.bytes / siteCount
}

// TestTargetBusyHub measures how soon the last site returns to a hub that has crashed, and that
// now needs 15 s for their handshakes. It queues their packets for a while and then drops them.
func TestTargetBusyHub(t *testing.T) {
	skipIfShort(t)
	const bytesPerHandshake, busy = 4500, 15
	newSimulator(t)
	siteCount := int(number(t, "SITES", 300))
	for _, queue := range []time.Duration{sec, 2 * sec} {
		t.Run(fmt.Sprint("queue-", queue), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				rate := siteCount * bytesPerHandshake / busy
				times, bytes := crashHub(t, siteCount, sites.Link{Delay: fleetLink.Delay, Rate: 8 * rate, Queue: rate * int(queue/ms) / 1000})
				t.Logf("%d sites: half are back after %v, nine tenths after %v; %d bytes each", siteCount, times[siteCount/2], times[siteCount*9/10], bytes)
				atMost(t, "seconds", times[siteCount-1].Seconds(), 35)
			})
		})
	}
}
