//go:build linux

package e2e

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/ipv4"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/engine/status"
)

// TestSoak runs for two minutes, or for E2E_SOAK. Each round connects and disconnects clients, overflows the
// flow tables, changes routes, reloads the configuration and kills a third gateway. Long-lived clients must
// lose no message. The first two gateways must keep their lanes in the first epoch, and their resource use
// must not grow.
func TestSoak(t *testing.T) {
	lab.ParallelUnlimited(t) // This long test starts first.
	length, err := time.ParseDuration(cmp.Or(os.Getenv("E2E_SOAK"), "2m"))
	if err != nil || length < time.Minute {
		t.Fatal("E2E_SOAK: expected a duration of 1m or more")
	}
	l := faultLab{Lab: lab.New(t, 3)}
	l.Broker().StartMosquitto()
	l.gateways = l.Configure(lab.TunnelOptions{Offload: true, Top: fmt.Sprintf("metrics = %q\nmemory.peer = %d", soakMetrics, 24<<20)}) // the smallest tables
	for _, g := range l.gateways {
		g.Env = []string{"GOGC=10"} // Frequent collection keeps the heap close to the live data.
		g.Start()
	}
	l.WaitUp(l.gateways...)
	lasting, killed := l.gateways[:2], l.gateways[2]
	evicted := func() uint64 {
		return min(lasting[0].MustStatus().Peers[0].Lanes[0].Evicted, lasting[1].MustStatus().Peers[0].Lanes[0].Evicted)
	}
	newFlows := flowMaker(l.Lab)
	lab.Eventually(t, 2*time.Minute, func() string {
		newFlows(500)
		return lab.MissingUnless(evicted() > 0, "the tables of flows are not full")
	})
	before := evicted()

	staying := startChecked(l.Lab, acknowledged)
	defer staying.close()
	third, err := acknowledged.start(killed.Site, killed.Site.Host)
	if err != nil {
		t.Fatal(err)
	}
	defer third.Close()
	held := [2]gauges{{}, {}}
	rounds := 0
	for end := time.Now().Add(length); time.Now().Before(end) || rounds < 12; rounds++ {
		next := time.After(4 * time.Second)
		passing, err := traffic{protocol: fmt.Sprint("mqtt", rounds%3)}.start(l.Clients(), func(i int) netip.Addr { return l.Clients().Host(rounds%1000*10 + i) })
		if err != nil {
			t.Fatal(err)
		}
		newFlows(500)
		for i, g := range lasting {
			changeRoutes(g, lasting[1-i].Site, rounds)
		}
		restart(syscall.SIGKILL, 0, killed)
		awaitProgress(l.Lab, time.Now(), third, passing)
		lab.WantFaultless(t, passing.Finish(time.Minute))
		_ = passing.Close() // Errors are harmless: the broker is removed with the lab.
		<-next
		for i, g := range lasting {
			held[i].sample(g)
		}
	}
	staying.finish()
	lab.WantFaultless(t, third.Finish(time.Minute))
	n := evicted() - before
	t.Logf("%d rounds, %d flows evicted", rounds, n)
	if n < uint64(100*rounds) {
		t.Error("too few evictions")
	}
	for i, g := range lasting {
		for _, lane := range g.MustStatus().Peers[0].Lanes {
			if lane.Epochs != 1 {
				t.Errorf("%s: lane %s: %d epochs (%s)", g.Name, lane.Class, lane.Epochs, lane.Ended)
			}
		}
		for _, f := range flat {
			early, late, grew := f.growth(held[i][f.metric])
			t.Logf("%s: %s: %.0f, then %.0f", g.Name, f.metric, early, late)
			if grew {
				t.Errorf("%s: %s is not flat: %.0f", g.Name, f.metric, held[i][f.metric])
			}
		}
	}
}

// flowMaker returns a function that creates n flows in each direction on the message lane. To keep this
// cheap, each flow is one UDP datagram to the MQTT port, or its echo.
func flowMaker(l *lab.Lab) func(n int) {
	listen := func(n *lab.Node, at *net.UDPAddr) (conn *net.UDPConn) {
		if err := n.Inside(func() (err error) {
			conn, err = net.ListenUDP("udp4", at)
			return err
		}); err != nil {
			l.T.Fatal(err)
		}
		return conn
	}
	to := net.UDPAddrFromAddrPort(l.BrokerAddress())
	echo := listen(l.Broker().LAN, to)
	l.T.Cleanup(func() { echo.Close() })
	go func() {
		for b := make([]byte, 16); ; {
			n, from, err := echo.ReadFromUDPAddrPort(b)
			if err != nil {
				return
			}
			_, _ = echo.WriteToUDPAddrPort(b[:n], from)
		}
	}()
	return func(n int) {
		conn := ipv4.NewPacketConn(listen(l.Clients().LAN, nil))
		defer time.AfterFunc(5*time.Second, func() { conn.Close() }) // Keep the socket open for the echoes.
		for i := range n {
			if _, err := conn.WriteTo([]byte("new"), &ipv4.ControlMessage{Src: l.Clients().Host(i).AsSlice()}, to); err != nil {
				l.T.Fatal(err)
			}
			if i%100 == 0 {
				time.Sleep(20 * time.Millisecond) // Do not overflow the echo server's receive buffer.
			}
		}
	}
}

// changeRoutes adds and removes a peer's subnet, first through the control socket and then through the
// configuration file and SIGHUP.
func changeRoutes(g *lab.Gateway, peer *lab.Site, round int) {
	t := g.T
	subnet := netip.MustParsePrefix(fmt.Sprintf("10.%d.%d.0/24", 100+peer.Number, round%256))
	control, route := engine.NewClient(g.Control), status.Route{Prefix: subnet, Peer: peer.Router.Name}
	text, err := os.ReadFile(g.Config)
	if err := cmp.Or(err, control.AddRoute(t.Context(), route), control.DelRoute(t.Context(), route)); err != nil {
		t.Fatal(err)
	}
	more := strings.Replace(string(text), fmt.Sprintf("allowed = [%q", peer.Net4), fmt.Sprintf("allowed = [%q, %q", subnet, peer.Net4), 1)
	for i, text := range []string{more, string(text)} {
		if err := cmp.Or(os.WriteFile(g.Config, []byte(text), 0o600), g.Cmd.Process.Signal(syscall.SIGHUP)); err != nil {
			t.Fatal(err)
		}
		lab.Eventually(t, lab.HangGuard, func() string {
			out := g.Site.Router.Run("ip", "route", "show", subnet.String())
			// A subnet that no peer has any more keeps an unreachable route.
			routed := strings.Contains(out, "dev sheaf0")
			return lab.MissingUnless(out != "" && routed == (i == 0), "not reloaded: "+out)
		})
	}
}

// soakMetrics is where each gateway has its metrics.
var soakMetrics = netip.MustParseAddrPort("127.0.0.1:9474")

// A flatness limits a metric's growth to a fraction (part) plus a constant (more).
type flatness struct {
	metric     string
	part, more float64
}

var flat = []flatness{
	{"go_memstats_heap_alloc_bytes", 0.1, 1 << 20},
	{"process_resident_memory_bytes", 0.2, 4 << 20},
	{"go_goroutines", 0, 3},
	{"process_open_fds", 0, 2},
}

// growth compares the medians of the second and last quarters of the samples. The first quarter is a warm-up
// in which buffers grow.
func (f flatness) growth(samples []float64) (early, late float64, grew bool) {
	quarter := len(samples) / 4
	median := func(s []float64) float64 { return slices.Sorted(slices.Values(s))[len(s)/2] }
	early, late = median(samples[quarter:2*quarter]), median(samples[len(samples)-quarter:])
	return early, late, late > early*(1+f.part)+f.more
}

// Even the shortest soak detects a leak of one goroutine per round.
func TestLeakDetection(t *testing.T) {
	for want, samples := range map[bool][]float64{
		true:  {30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41},
		false: {10, 20, 30, 30, 30, 20, 30, 30, 30, 33, 90, 33},
	} {
		if _, _, grew := flat[2].growth(samples); grew != want {
			t.Errorf("%v grew: %v", samples, grew)
		}
	}
}

// gauges holds the samples of each metric that must not grow.
type gauges map[string][]float64

// sample scrapes the gateway's metrics and appends their values.
func (s gauges) sample(g *lab.Gateway) {
	client := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{
		DialContext: g.Site.Router.Dial(soakMetrics.Addr()), DisableKeepAlives: true, DisableCompression: true,
	}}
	answer, err := client.Get(fmt.Sprintf("http://%s/metrics", soakMetrics))
	if err != nil {
		g.T.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body) // A short read is reported below as a missing metric.
	for _, f := range flat {
		var v float64
		_, rest, _ := strings.Cut(string(text), "\n"+f.metric+" ")
		if _, err := fmt.Sscan(rest, &v); err != nil {
			g.T.Fatalf("%s: reading the metric %s: %v", g.Name, f.metric, err)
		}
		s[f.metric] = append(s[f.metric], v)
	}
}
