//go:build linux

package bench

import (
	"io"
	"math"
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/sites"
)

// A linkRun measures one load on one link profile, in a lab of its own.
type linkRun struct {
	profile sites.Profile
	load    sites.MatrixLoad
	way     string // way is one of linkWays.
	config  string // config holds extra lines for the top of sheaf's configuration.

	warmup, duration time.Duration

	lab      *lab.Lab
	gateways []*lab.Gateway
	began    time.Time
	endRelay func() lab.LinkCounts
}

var linkWays = []string{"plain", "wireguard-go", "sheaf"}

// A linkResult is what a linkRun measured.
type linkResult struct {
	sites.Result
	connected  float64 // connected is the seconds until the last device was ready, or infinity.
	reconnects uint64  // reconnects counts sheaf's epochs after the first.
}

// prepare builds the lab and starts the broker.
func (r *linkRun) prepare(t *testing.T) {
	l := lab.New(t, 2)
	r.lab = l
	l.PointToPoint(r.way == "plain")
	if timeout := r.profile.NATTimeout; timeout > 0 {
		l.Clients().EnableNAT(timeout, timeout)
	}
	l.Broker().StartMosquitto()
	if r.way == "sheaf" {
		r.gateways = l.Configure(lab.TunnelOptions{Offload: true, Top: r.config})
		r.gateways[1].Start()
		r.gateways[1].AwaitControlSocket()
	}
}

// start brings up the link and the tunnel, and begins the warm-up.
func (r *linkRun) start() {
	link := r.profile.Link
	r.endRelay = r.lab.CountingRelay(lab.Link{
		Delay: link.Delay, Jitter: link.Jitter, Loss: link.Loss, Rate: link.Rate, Backlog: link.TransmissionTime(link.Queue),
		Uplink: r.profile.Uplink, Outages: r.profile.Outages(r.warmup, r.warmup+r.duration), OutageLength: r.profile.Outage,
		Policer: link.Policer,
	})
	r.began = time.Now()
	switch r.way {
	case "sheaf":
		r.gateways[0].Start()
		r.gateways[0].AwaitControlSocket()
	case "wireguard-go":
		r.lab.StartWireGuard()
	}
}

// measure runs the load, and then waits up to drain for the remaining messages.
func (r *linkRun) measure(clients *linkClients, drain time.Duration) linkResult {
	from := r.began.Add(r.warmup)
	to := from.Add(r.duration)
	var publishing sync.WaitGroup
	publishing.Go(func() { clients.publish(from.Add(-r.warmup/2), to) })
	lab.SleepUntil(from)
	before, downloaded := r.lab.SentBytes(), 0
	if r.profile.Download {
		downloaded = r.download(to)
	}
	lab.SleepUntil(to)
	after := r.lab.SentBytes()
	publishing.Wait()

	var result linkResult
	lab.Poll(to.Add(drain), 250*time.Millisecond, func() bool {
		result.Result = clients.deliveries(from)
		return len(result.Latencies) >= result.Expected
	})
	result.connected = clients.readyAfter(r.began)
	result.WarmupBytes, result.Duration, result.Downloaded = before, r.duration, downloaded
	result.Bytes = after - before - int(r.endRelay().OutageBytes)
	for _, g := range r.gateways {
		for _, lane := range g.MustStatus().Peers[0].Lanes {
			result.reconnects = max(result.reconnects, max(lane.Epochs, 1)-1)
		}
	}
	return result
}

// download sends random bytes to the site until the deadline, and returns how many arrived.
func (r *linkRun) download(deadline time.Time) int {
	t, hub, site := r.lab.T, r.lab.Broker(), r.lab.Clients()
	listener := hub.LAN.Listen(netip.AddrPortFrom(hub.Host4, 8080))
	defer listener.Close()
	go func() {
		if c, err := listener.Accept(); err == nil {
			defer c.Close()
			_ = c.SetDeadline(deadline)
			_, _ = io.Copy(c, rand.NewChaCha8([32]byte{}))
		}
	}()
	c, err := site.LAN.Dial(site.Host4)(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Errorf("download: %v", err)
		return 0
	}
	defer c.Close()
	_ = c.SetDeadline(deadline)
	n, err := io.Copy(io.Discard, c)
	if time.Now().Before(deadline) {
		t.Errorf("the download ended early: %v", err)
	}
	return int(n)
}

// TestSlowLossyLink checks that gateways connect and deliver every message on a link with a low
// rate, a round trip of 3 s and loss.
func TestSlowLossyLink(t *testing.T) {
	lab.Parallel(t)
	r := linkRun{
		profile: sites.Profile{Link: sites.Link{Delay: 1500 * time.Millisecond, Rate: 32e3, Queue: 16e3, Loss: 0.02}},
		load:    sites.MatrixLoad{Devices: 3, Interval: time.Second},
		way:     "sheaf", duration: 10 * time.Second,
	}
	r.prepare(t)
	r.start()
	clients := connectLinkClients(r.lab, r.load)
	lab.Eventually(t, 5*time.Minute, func() string {
		return lab.MissingUnless(!math.IsInf(clients.readyAfter(r.began), 1), "not all devices have connected")
	})
	r.began = time.Now()
	if result := r.measure(clients, 5*time.Minute); len(result.Latencies) != 30 {
		t.Errorf("%d of 30 messages arrived", len(result.Latencies))
	}
}
