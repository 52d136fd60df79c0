//go:build linux

package e2e

import (
	"encoding/json"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// A fan-out merges on a link of 20 ms each way, with and without Nagle's algorithm in the
// broker. With it, latency depends on the gateway not holding acknowledgements back.
func TestDelay(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, c := range []struct {
		name, line string
		typical    float64 // The typical WAN bytes per delivered message.
	}{
		{"nodelay", "set_tcp_nodelay true", 1.4},
		{"nagle", "set_tcp_nodelay false", 1.4},
	} {
		t.Run(c.name, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2)
			l.Broker().StartMosquitto(c.line)
			defer l.Relay(lab.Link{Delay: 20 * time.Millisecond})()
			f := lab.FanOut{Subscribers: 100, Rate: 20, Length: 4 * time.Second}
			l.Tunnel(lab.TunnelOptions{Offload: true})
			plain := l.FanOutDirect(f)
			m := l.FanOut(f)
			m.Log(t, "sheaf")
			m.WantComplete(t, f.Subscribers)
			m.CompareWith(t, "fan-out to 100", plain, lab.MedianSlack*c.typical)
		})
	}
}

// A fan-out to 500 subscribers fits in 1 Mbit/s. Without the tunnel, each message would occupy the link for
// 740 ms. The test runs alone, because a broker that lacks CPU time spreads each fan-out over many frames.
func TestLowBandwidthLink(t *testing.T) {
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	l.Shape(1_000_000, 200*time.Millisecond)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	f := lab.FanOut{Subscribers: 500, Rate: 2, Length: lab.Seconds(10, 6)}
	defer lab.WantNothingLost(t, gateways...)
	m := l.FanOut(f)
	m.Log(t, "1 Mbit/s")
	m.WantComplete(t, f.Subscribers)
	lab.WantBytes(t, "fan-out to 500", m.PerMessage(), 0, lab.MedianSlack*1.0)
	lab.ObserveTime(t, "until the last subscriber, p90", m.Last.P90, 0)
}

// If UDP is blocked, the tunnel falls back to TCP.
func TestNoUDP(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	defer l.Relay(lab.Link{NoUDP: true})()
	begin := time.Now()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	t.Logf("up after %v", time.Since(begin).Round(10*time.Millisecond))
	for _, g := range gateways {
		if p := g.MustStatus().Peers[0]; p.Carrier != "tls" {
			t.Errorf("%s: the carrier is %q", g.Name, p.Carrier)
		}
	}
	c := startChecked(l, traffic{protocol: "mqtt0", subscribers: 20})
	defer c.close()
	time.Sleep(4 * time.Second)
	c.finish()
	lab.WantNothingLost(t, gateways...)
}

// Connections survive when a gateway's WAN address changes, as it does on a mobile network.
func TestAddressChange(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	f := lab.FanOut{Subscribers: 100, Rate: 20, Length: 4 * time.Second}
	m := l.FanOutWith(f, func() {
		l.Clients().Router.IP("addr add 192.0.2.101/24 dev wan0", "addr del 192.0.2.1/24 dev wan0")
		// Deleting a primary address may also delete the secondary one, so add it again.
		_, _ = l.Clients().Router.Try("ip", "addr", "add", "192.0.2.101/24", "dev", "wan0")
	})
	m.Log(t, "with a change of address")
	m.WantComplete(t, f.Subscribers)
	lab.WantNothingLost(t, gateways...)
	if remote := gateways[1].MustStatus().Peers[0].Remote; !strings.HasPrefix(remote, "192.0.2.101:") {
		t.Errorf("the broker's gateway has its peer at %s", remote)
	}
}

// When the broker's gateway changes its address, its peers reconnect as soon as its name resolves to the new
// one.
func TestBrokerAddressChange(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	caller := l.Clients().Router
	caller.SetHosts("192.0.2.2 broker.example")
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Endpoint: "broker.example:4747"})
	f := lab.FanOut{Subscribers: 20, Rate: 10, Length: 4 * time.Second}
	var back time.Duration
	m := l.FanOutWith(f, func() {
		l.Broker().Router.IP("addr add 192.0.2.102/24 dev wan0", "addr del 192.0.2.2/24 dev wan0")
		_, _ = l.Broker().Router.Try("ip", "addr", "add", "192.0.2.102/24", "dev", "wan0")
		caller.SetHosts("192.0.2.102 broker.example")
		begin := time.Now()
		lab.Eventually(t, lab.HangGuard, func() string {
			p := gateways[0].MustStatus().Peers[0]
			return lab.MissingUnless(p.Up && strings.HasPrefix(p.Remote, "192.0.2.102:"), "not connected to the new address, but "+p.Remote)
		})
		l.WaitUp(gateways...)
		back = time.Since(begin)
	})
	m.Log(t, "with the broker's gateway moved")
	t.Logf("reconnected after %v", back.Round(10*time.Millisecond))
	m.WantComplete(t, f.Subscribers)
}

// Messages arrive intact beside a bulk transfer that runs as fast as the machine allows.
func TestBulk(t *testing.T) {
	l := lab.New(t, 2)
	l.EnableOffloads()
	compareBulk(l)
}

// Messages arrive intact beside a bulk transfer that fills the link's queue.
func TestBulkOnLowBandwidthLink(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	defer l.Relay(lab.Link{Rate: 20_000_000, Backlog: 50 * time.Millisecond, Delay: 5 * time.Millisecond})()
	compareBulk(l)
}

// compareBulk runs messages beside a bulk transfer. In make bench-live it first does the
// same through wireguard-go.
func compareBulk(l *lab.Lab) {
	l.Broker().StartMosquitto("set_tcp_nodelay true")
	var peerRate float64
	var peerP99 time.Duration
	if lab.Benchmarking() {
		ends := l.StartWireGuard()
		b := bulkBeside(l, "wireguard-go")
		peerRate, peerP99 = b.rate, b.beside.Latency.P99
		for _, p := range ends {
			p.Stop(syscall.SIGTERM)
		}
	}
	l.Tunnel(lab.TunnelOptions{Offload: true})
	b := bulkBeside(l, "sheaf")
	if b.rate == 0 {
		l.T.Fatal("the transfer made no progress")
	}
	lab.Observe(l.T, lab.Sample{What: "throughput against wireguard-go, Mbit/s", Value: b.rate / 1e6, Baseline: peerRate / 1e6})
	lab.Observe(l.T, lab.Sample{What: "wireguard-go's throughput divided by sheaf's", Value: peerRate / b.rate, Limit: 2})
	lab.ObserveTime(l.T, "p99 of messages against wireguard-go", b.beside.Latency.P99, peerP99)
}

// A bulk holds the results of a fan-out with and without a bulk transfer in the same direction.
type bulk struct {
	alone, beside *lab.Measurement
	rate          float64 // rate is the transfer's throughput in bit/s.
}

func bulkBeside(l *lab.Lab, what string) *bulk {
	t := l.T
	t.Helper()
	f := lab.FanOut{Subscribers: 100, Rate: 20, Length: 3 * time.Second}
	b := &bulk{alone: l.FanOut(f)}
	b.alone.Log(t, what+", alone")
	b.alone.WantComplete(t, f.Subscribers)
	var transfer sync.WaitGroup
	b.beside = l.FanOutWith(f, func() {
		transfer.Go(func() {
			out := l.Iperf(l.Clients(), l.Broker(), "-t", "2", "-R")
			var report struct {
				End struct {
					Received struct {
						Rate float64 `json:"bits_per_second"`
					} `json:"sum_received"`
					Sent struct {
						Retransmits int `json:"retransmits"`
					} `json:"sum_sent"`
				}
			}
			if err := json.Unmarshal(out, &report); err != nil {
				t.Errorf("iperf3: %v", err)
			}
			b.rate = report.End.Received.Rate
			t.Logf("%s: bulk: %.1f Mbit/s, %d segments resent", what, b.rate/1e6, report.End.Sent.Retransmits)
		})
	})
	transfer.Wait()
	b.beside.Log(t, what+", beside bulk")
	b.beside.WantComplete(t, f.Subscribers)
	t.Logf("%s: bulk adds %.1f ms at p50, %.1f ms at p99", what,
		lab.Milliseconds(b.beside.Latency.P50-b.alone.Latency.P50), lab.Milliseconds(b.beside.Latency.P99-b.alone.Latency.P99))
	return b
}
