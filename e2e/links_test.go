package e2e

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"sheaf/tools/simulate/links"
)

// A linkRun measures one load on one link profile, in a lab of its own.
type linkRun struct {
	profile links.Profile
	load    links.Load
	way     string // way is one of linkWays.
	config  string // config holds extra lines for the top of sheaf's configuration.

	warmup, duration time.Duration

	lab      *lab
	gateways []*gateway
	began    time.Time
	endRelay func() wireCounts
}

var linkWays = []string{"plain", "wireguard-go", "sheaf"}

// A linkResult is what a linkRun measured.
type linkResult struct {
	links.Result
	connected  float64 // connected is the seconds until the last device was ready, or infinity.
	reconnects uint64  // reconnects counts sheaf's epochs after the first.
}

// prepare builds the lab and starts the broker.
func (r *linkRun) prepare(t *testing.T) {
	l := newLab(t, 2)
	r.lab = l
	l.pointToPoint(r.way == "plain")
	if timeout := r.profile.NATTimeout; timeout > 0 {
		l.clients().nat(timeout, timeout)
	}
	l.broker().mosquitto()
	if r.way == "sheaf" {
		r.gateways = l.configure(tunnelOptions{offload: true, top: r.config})
		r.gateways[1].start()
		r.gateways[1].awaitControlSocket()
	}
}

// pointToPoint keeps ARP and neighbour discovery off the link between two sites, and gives the
// hosts Linux's default congestion control. With forward, packets cross it without a tunnel.
func (l *lab) pointToPoint(forward bool) {
	for i, s := range l.sites {
		other := l.sites[1-i]
		s.gw.ip(fmt.Sprintf("neigh replace %s lladdr %s dev wan0", other.wan4, other.wanDevice().HardwareAddr))
		s.gw.sysctl("net.ipv6.conf.wan0.disable_ipv6=1")
		s.lan.ip(fmt.Sprintf("route change default via 172.16.%d.1 src %s congctl cubic", s.number, s.host4))
		if forward {
			s.gw.ip(fmt.Sprintf("route add %s via %s", other.net4, other.wan4))
		}
	}
}

func (g *gateway) awaitControlSocket() {
	eventually(g.t, time.Minute, func() string {
		_, err := g.status()
		return missingUnless(err == nil, fmt.Sprint(g.name, ": ", err))
	})
}

// start brings up the link and the tunnel, and begins the warm-up.
func (r *linkRun) start() {
	link := r.profile.Link
	r.endRelay = r.lab.countingRelay(wire{
		Delay: link.Delay, Jitter: link.Jitter, Loss: link.Loss, Rate: link.Rate, Backlog: link.TransmissionTime(link.Queue),
		Uplink: r.profile.Uplink, Outages: r.profile.Outages(r.warmup, r.warmup+r.duration), OutageLength: r.profile.Outage,
	})
	r.began = time.Now()
	switch r.way {
	case "sheaf":
		r.gateways[0].start()
		r.gateways[0].awaitControlSocket()
	case "wireguard-go":
		r.lab.wireguard()
	}
}

// sentBytes returns the IP bytes that both gateways have sent to the link.
func (l *lab) sentBytes() (total int) {
	for _, s := range l.sites {
		sent, _ := s.wanCount()
		total += int(sent.bytes)
	}
	return total
}

// measure runs the load, and then waits up to drain for the remaining messages.
func (r *linkRun) measure(clients *linkClients, drain time.Duration) linkResult {
	from := r.began.Add(r.warmup)
	to := from.Add(r.duration)
	var publishing sync.WaitGroup
	publishing.Go(func() { clients.publish(from.Add(-r.warmup/2), to) })
	time.Sleep(time.Until(from))
	before, downloaded := r.lab.sentBytes(), 0
	if r.profile.Download {
		downloaded = r.download(to)
	}
	time.Sleep(time.Until(to))
	after := r.lab.sentBytes()
	publishing.Wait()

	result := linkResult{Result: clients.deliveries(from)}
	for len(result.Latencies) < result.Expected && time.Since(to) < drain {
		time.Sleep(250 * time.Millisecond)
		result.Result = clients.deliveries(from)
	}
	result.connected = clients.readyAfter(r.began)
	result.WarmupBytes, result.Duration, result.Downloaded = before, r.duration, downloaded
	result.Bytes = after - before - int(r.endRelay().OutageBytes)
	for _, g := range r.gateways {
		for _, lane := range g.mustStatus().Peers[0].Lanes {
			result.reconnects = max(result.reconnects, max(lane.Epochs, 1)-1)
		}
	}
	return result
}

// download sends random bytes to the site until the deadline, and returns how many arrived.
func (r *linkRun) download(deadline time.Time) int {
	t, hub, site := r.lab.t, r.lab.broker(), r.lab.clients()
	var listener net.Listener
	if err := hub.lan.inside(func() (err error) {
		listener, err = net.Listen("tcp4", netip.AddrPortFrom(hub.host4, 8080).String())
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		if c, err := listener.Accept(); err == nil {
			defer c.Close()
			_ = c.SetDeadline(deadline)
			_, _ = io.Copy(c, rand.NewChaCha8([32]byte{}))
		}
	}()
	c, err := site.lan.dial(site.host4)(t.Context(), "tcp", listener.Addr().String())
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
	sideBySide(t)
	r := linkRun{
		profile: links.Profile{Link: links.Link{Delay: 1500 * time.Millisecond, Rate: 32e3, Queue: 16e3, Loss: 0.02}},
		load:    links.Load{Devices: 3, Interval: time.Second},
		way:     "sheaf", duration: 10 * time.Second,
	}
	r.prepare(t)
	r.start()
	clients := connectLinkClients(r.lab, r.load)
	eventually(t, 5*time.Minute, func() string {
		return missingUnless(!math.IsInf(clients.readyAfter(r.began), 1), "not all devices have connected")
	})
	r.began = time.Now()
	if result := r.measure(clients, 5*time.Minute); len(result.Latencies) != 30 {
		t.Errorf("%d of 30 messages arrived", len(result.Latencies))
	}
}
