//go:build linux

package e2e

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// countWays counts the IP bytes that the first two gateways receive from the WAN. The returned function reads
// and resets the counters for tunnel traffic and baseline traffic.
func countWays(l *lab.Lab) func() (sheaf, plain float64) {
	for _, s := range l.Sites[:2] {
		s.Router.Run("nft", fmt.Sprintf(`add table ip ways; add counter ip ways sheaf; add counter ip ways plain;
			add chain ip ways in { type filter hook prerouting priority 0; };
			add rule ip ways in iifname "wan0" ip daddr %s counter name sheaf;
			add rule ip ways in iifname "wan0" ip daddr != %[1]s counter name plain`, s.WAN4))
	}
	read := func(name string) (sum float64) {
		for _, s := range l.Sites[:2] {
			n, _ := strconv.ParseFloat(regexp.MustCompile(`bytes (\d+)`).FindStringSubmatch(s.Router.Run("nft", "reset counter ip ways "+name))[1], 64)
			sum += n
		}
		return sum
	}
	return func() (float64, float64) { return read("sheaf"), read("plain") }
}

// A lossyLab has a broker behind a high-latency link with random loss.
type lossyLab struct {
	*lab.Lab
	count func() (sheaf, plain float64)
}

func newLossyLab(t *testing.T, trip time.Duration, loss float64, config string) lossyLab {
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	t.Cleanup(l.Relay(lab.Link{Delay: trip / 2, Loss: loss}))
	l.Tunnel(lab.TunnelOptions{Offload: true, Top: config})
	return lossyLab{l, countWays(l)}
}

// measure runs a QoS 1 fan-out to 100 subscribers with and without the tunnel. It returns both p99 latencies
// and the fraction of bytes that the tunnel saves.
func (l lossyLab) measure(every, length time.Duration) (sheaf, plain time.Duration, saved float64) {
	c := startChecked(l.Lab, traffic{protocol: "mqtt1", subscribers: 100, every: every, oneWay: true})
	defer c.close()
	time.Sleep(2 * time.Second) // the lane learns its flows
	l.count()
	time.Sleep(length)
	through, past := l.count()
	s, p := c.finish()
	sheaf, plain, saved = s.Latency.P99, p.Latency.P99, 1-through/past
	l.T.Logf("p99 is %.2f of plain's; %.1f %% of the bytes saved, %.1f times fewer", lab.Milliseconds(sheaf)/lab.Milliseconds(plain), 100*saved, past/through)
	return sheaf, plain, saved
}

// With 1 % or 5 % loss, every message arrives. The tunnel keeps 90 % of the savings that it achieves on a
// lossless link without the repeat option.
func TestLoss(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, c := range []struct {
		trip, every time.Duration
		config      string
	}{
		{50 * time.Millisecond, 100 * time.Millisecond, ""},
		{600 * time.Millisecond, 200 * time.Millisecond, `repeat = "5ms"`},
	} {
		t.Run(c.trip.String(), func(t *testing.T) {
			lab.Parallel(t)
			_, _, lossFree := newLossyLab(t, c.trip, 0, "").measure(c.every, 5*time.Second)
			for _, percent := range []float64{1, 5} {
				t.Run(fmt.Sprint(percent, "%"), func(t *testing.T) {
					l := newLossyLab(t, c.trip, percent/100, c.config)
					sheaf, plain, saved := l.measure(c.every, 15*time.Second)
					lab.Observe(t, lab.Sample{What: "p99, ms", Value: lab.Milliseconds(sheaf), Baseline: lab.Milliseconds(plain), Limit: 0.7 * lab.Milliseconds(plain)})
					lab.WantAtMost(t, "share of the savings that loss takes", 1-saved/lossFree, 0.1)
				})
			}
		})
	}
}

// transfer sends incompressible data from the broker's host to a client. The channel delivers the throughput
// after slow start, in bit/s.
func transfer(l *lab.Lab) <-chan float64 {
	const slowStart, length = 15 * time.Second, 30 * time.Second
	t := l.T
	server := l.Broker().LAN.Listen(netip.AddrPortFrom(l.Broker().Host4, 0))
	go func() {
		if conn, err := server.Accept(); err == nil {
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(2 * (slowStart + length)))
			_, _ = io.Copy(conn, rand.Reader)
		}
	}()
	conn, err := l.Clients().LAN.Dial(l.Clients().Host4)(t.Context(), "tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	rate := make(chan float64, 1)
	go func() {
		defer conn.Close()
		var n int64
		for _, d := range []time.Duration{slowStart, length} {
			_ = conn.SetDeadline(time.Now().Add(d))
			if n, err = io.Copy(io.Discard, conn); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the transfer ended: %v", err)
			}
		}
		rate <- 8 * float64(n) / length.Seconds()
	}()
	return rate
}

// A bulk transfer makes progress over 5 Mbit/s with an RTT of 600 ms, where only queue overflow causes loss.
// The baseline uses a separate link.
func TestBulkOnHighLatencyLink(t *testing.T) {
	lab.Parallel(t)
	through, past := lab.New(t, 2), lab.New(t, 2)
	link := lab.Link{Delay: 300 * time.Millisecond, Rate: 5_000_000, Backlog: 600 * time.Millisecond}
	defer through.Relay(link)()
	defer past.Relay(link)()
	through.Tunnel(lab.TunnelOptions{Offload: true})
	past.SetDirectRoutes(true)
	s, p := transfer(through), transfer(past)
	sheaf, plain := <-s, <-p
	lab.Observe(t, lab.Sample{What: "throughput, Mbit/s", Value: sheaf / 1e6, Baseline: plain / 1e6})
	lab.Observe(t, lab.Sample{What: "share of the throughput lost", Value: 1 - sheaf/plain, Limit: 0.1})
	if sheaf == 0 || plain == 0 {
		t.Fatal("a transfer made no progress")
	}
}
