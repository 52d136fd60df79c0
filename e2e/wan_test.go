package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// A fan-out merges on a link of 20 ms each way, with and without Nagle's algorithm in the
// broker. With it, latency depends on the gateway not holding acknowledgements back.
func TestDelay(t *testing.T) {
	concurrently(t)
	for _, c := range []struct {
		name, line string
		typical    float64 // The typical WAN bytes per delivered message.
	}{
		{"nodelay", "set_tcp_nodelay true", 1.4},
		{"nagle", "set_tcp_nodelay false", 1.4},
	} {
		t.Run(c.name, func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2)
			l.broker().mosquitto(c.line)
			defer l.relay(wire{Delay: 20 * time.Millisecond})()
			f := fanout{subscribers: 100, rate: 20, length: 4 * time.Second}
			l.tunnel(tunnelOptions{offload: true})
			plain := l.plainly(f)
			m := l.fanOut(f)
			m.report(t, "sheaf")
			m.wantComplete(t, f.subscribers)
			m.compareWith(t, "fan-out to 100", plain, medianSlack*c.typical)
		})
	}
}

// A fan-out to 500 subscribers fits in 1 Mbit/s. Without the tunnel, each message would occupy the link for
// 740 ms.
func TestLowBandwidthLink(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().mosquitto()
	l.shape(1_000_000, 200*time.Millisecond)
	gateways := l.tunnel(tunnelOptions{offload: true})
	f := fanout{subscribers: 500, rate: 2, length: seconds(10, 6)}
	defer wantNothingLost(t, gateways...)
	m := l.fanOut(f)
	m.report(t, "1 Mbit/s")
	m.wantComplete(t, f.subscribers)
	wantBytes(t, "fan-out to 500", m.perMessage(), 0, medianSlack*1.0)
	observeTime(t, "until the last subscriber, p90", m.Last.P90, 0)
}

// shape limits the link between the first two sites in each direction. The rate is in bit/s and includes
// Ethernet headers. The backlog is the maximum queueing delay.
func (l *lab) shape(rate int, backlog time.Duration) {
	l.t.Helper()
	for _, s := range l.sites[:2] {
		l.wan.run("tc", "qdisc", "add", "dev", s.port, "root", "tbf",
			"rate", fmt.Sprintf("%dbit", rate), "burst", "1600", "latency", backlog.String())
	}
}

// If UDP is blocked, the tunnel falls back to TCP.
func TestNoUDP(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().mosquitto()
	defer l.relay(wire{NoUDP: true})()
	begin := time.Now()
	gateways := l.tunnel(tunnelOptions{offload: true})
	t.Logf("up after %v", time.Since(begin).Round(10*time.Millisecond))
	for _, g := range gateways {
		if p := g.mustStatus().Peers[0]; p.Carrier != "tls" {
			t.Errorf("%s: the carrier is %q", g.name, p.Carrier)
		}
	}
	c := l.check(traffic{protocol: "mqtt0", subscribers: 20})
	defer c.close()
	time.Sleep(4 * time.Second)
	c.finish()
	wantNothingLost(t, gateways...)
}

// Connections survive when a gateway's WAN address changes, as it does on a mobile network.
func TestAddressChange(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().mosquitto()
	gateways := l.tunnel(tunnelOptions{offload: true})
	f := fanout{subscribers: 100, rate: 20, length: 4 * time.Second}
	m := l.fanOutWith(f, func() {
		l.clients().gw.ip("addr add 192.0.2.101/24 dev wan0", "addr del 192.0.2.1/24 dev wan0")
		// Deleting a primary address may also delete the secondary one, so add it again.
		_, _ = l.clients().gw.try("ip", "addr", "add", "192.0.2.101/24", "dev", "wan0")
	})
	m.report(t, "with a change of address")
	m.wantComplete(t, f.subscribers)
	wantNothingLost(t, gateways...)
	if remote := gateways[1].mustStatus().Peers[0].Remote; !strings.HasPrefix(remote, "192.0.2.101:") {
		t.Errorf("the broker's gateway has its peer at %s", remote)
	}
}

// When the broker's gateway changes its address, its peers reconnect as soon as its name resolves to the new
// one.
func TestBrokerAddressChange(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().mosquitto()
	caller := l.clients().gw
	caller.hosts("192.0.2.2 broker.example")
	gateways := l.tunnel(tunnelOptions{offload: true, endpoint: "broker.example:4747"})
	f := fanout{subscribers: 20, rate: 10, length: 4 * time.Second}
	var back time.Duration
	m := l.fanOutWith(f, func() {
		l.broker().gw.ip("addr add 192.0.2.102/24 dev wan0", "addr del 192.0.2.2/24 dev wan0")
		_, _ = l.broker().gw.try("ip", "addr", "add", "192.0.2.102/24", "dev", "wan0")
		caller.hosts("192.0.2.102 broker.example")
		begin := time.Now()
		eventually(t, hangGuard, func() string {
			p := gateways[0].mustStatus().Peers[0]
			return missingUnless(p.Up && strings.HasPrefix(p.Remote, "192.0.2.102:"), "not connected to the new address, but "+p.Remote)
		})
		l.waitUp(gateways...)
		back = time.Since(begin)
	})
	m.report(t, "with the broker's gateway moved")
	t.Logf("connected anew after %v", back.Round(10*time.Millisecond))
	m.wantComplete(t, f.subscribers)
}

// Messages arrive intact beside a bulk transfer that runs as fast as the machine allows.
func TestBulk(t *testing.T) {
	l := newLab(t, 2)
	l.enableOffloads()
	l.compareBulk()
}

// Messages arrive intact beside a bulk transfer that fills the link's queue.
func TestBulkOnLowBandwidthLink(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	defer l.relay(wire{Rate: 20_000_000, Backlog: 50 * time.Millisecond, Delay: 5 * time.Millisecond})()
	l.compareBulk()
}

// compareBulk runs messages beside a bulk transfer. In make bench-live it first does the
// same through wireguard-go.
func (l *lab) compareBulk() {
	l.broker().mosquitto("set_tcp_nodelay true")
	var peerRate float64
	var peerP99 time.Duration
	if benchmarking() {
		ends := l.wireguard()
		b := l.bulkBeside("wireguard-go")
		peerRate, peerP99 = b.rate, b.beside.Latency.P99
		for _, p := range ends {
			p.end(syscall.SIGTERM)
		}
	}
	l.tunnel(tunnelOptions{offload: true})
	b := l.bulkBeside("sheaf")
	if b.rate == 0 {
		l.t.Fatal("the transfer made no progress")
	}
	observe(l.t, sample{what: "throughput against wireguard-go, Mbit/s", value: b.rate / 1e6, baseline: peerRate / 1e6})
	observe(l.t, sample{what: "wireguard-go's throughput divided by sheaf's", value: peerRate / b.rate, limit: 2})
	observeTime(l.t, "p99 of messages against wireguard-go", b.beside.Latency.P99, peerP99)
}

// A bulk holds the results of a fan-out with and without a bulk transfer in the same direction.
type bulk struct {
	alone, beside *measurement
	rate          float64 // rate is the transfer's throughput in bit/s.
}

func (l *lab) bulkBeside(what string) *bulk {
	t := l.t
	t.Helper()
	f := fanout{subscribers: 100, rate: 20, length: 3 * time.Second}
	b := &bulk{alone: l.fanOut(f)}
	b.alone.report(t, what+", alone")
	b.alone.wantComplete(t, f.subscribers)
	var transfer sync.WaitGroup
	b.beside = l.fanOutWith(f, func() {
		transfer.Go(func() {
			out := l.iperf(l.clients(), l.broker(), "-t", "2", "-R")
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
	b.beside.report(t, what+", beside bulk")
	b.beside.wantComplete(t, f.subscribers)
	t.Logf("%s: bulk adds %.1f ms at p50, %.1f ms at p99", what,
		ms(b.beside.Latency.P50-b.alone.Latency.P50), ms(b.beside.Latency.P99-b.alone.Latency.P99))
	return b
}
