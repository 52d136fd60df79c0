//go:build linux

package bench

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/pcap"
)

// A countedCase is a workload over a tunnel whose counters are compared with the interface's.
type countedCase struct {
	name, workload, config string
	ipv6                   bool
	loss                   float64
	replay                 float64 // replay is the relative tolerance for replay's prediction, or 0 if the traffic is not sparse.
}

// countedLength is the duration of each case.
const countedLength = 30 * time.Second

// The link bytes in status are within 2 % of the WAN interface's counters, at both gateways and in both
// directions. Replay predicts sparse traffic within each case's tolerance, from a capture taken with or
// without the tunnel.
func TestCounters(t *testing.T) {
	lab.Parallel(t)
	const tls, plain, metered = `carrier = ["tls"]`, `carrier = ["plain"]`, `profile = "metered"`
	var all sync.WaitGroup
	past := map[string]func() *recording{}
	for _, workload := range []string{"telemetry-20", "idle-100"} {
		past[workload] = sync.OnceValue(func() (r *recording) {
			t.Run(workload+",plain link", func(t *testing.T) {
				l := cell{Workload: workload}.build(t)
				l.SetDirectRoutes(true)
				r = recordWorkload(l, workload, func() {})
			})
			return r
		})
		all.Go(func() { past[workload]() })
	}
	for _, c := range []countedCase{
		{name: "telemetry,IPv6", workload: "telemetry-20", ipv6: true, replay: 0.10},
		{name: "pings", workload: "idle-100", replay: 0.10},
		{name: "tls", workload: "telemetry-20", config: tls, replay: 0.10},
		// Hosts retransmit much of this traffic, and their RTOs take minutes to converge.
		{name: "metered", workload: "idle-100", config: metered, replay: 0.25},
		{name: "loss,repeat", workload: "fan-out-10", config: `repeat = "5ms"`, loss: 0.05},
		{name: "loss,plain,IPv6", workload: "fan-out-10", config: plain, ipv6: true, loss: 0.02},
	} {
		all.Go(func() { t.Run(c.name, func(t *testing.T) { c.run(t, past[c.workload]) }) })
	}
	all.Wait()
}

// run runs the case. past waits for a recording of its workload on a plain link.
func (c countedCase) run(t *testing.T, past func() *recording) {
	l := cell{Workload: c.workload}.build(t)
	for i, s := range l.Sites {
		o := l.Sites[1-i]
		s.Router.Run("nft", "insert rule ip6 hush out meta l4proto { tcp, udp } accept")
		s.Router.Run("nft", "table ip hush { chain out { type filter hook output priority 0; oifname wan0 meta l4proto icmp drop; }; }")
		s.Router.IP(fmt.Sprintf("neigh replace %s dev wan0 nud permanent lladdr %s", o.WAN6, o.WANInterface().HardwareAddr))
	}
	gateways := l.Configure(lab.TunnelOptions{Offload: true, Top: c.config, OverIPv6: c.ipv6})
	begin := [2]readout{initialReadout(l.Sites[0]), initialReadout(l.Sites[1])}
	connectQuietly(l, gateways[0], gateways[1])
	if c.loss > 0 {
		defer l.Relay(lab.Link{Delay: 5 * time.Millisecond, Loss: c.loss})()
	}
	var connected [2]readout
	through := recordWorkload(l, c.workload, func() { connected = [2]readout{takeReadout(gateways[0]), takeReadout(gateways[1])} })
	end := [2]readout{takeReadout(gateways[0]), takeReadout(gateways[1])}
	for i, g := range gateways {
		end[i].wantAgreed(t, "traffic at "+g.Site.Router.Name, connected[i])
		// Compare only sent bytes, because replies to an abandoned connection attempt reach no socket.
		wantNear(t, "all that "+g.Site.Router.Name+" sent", float64(end[i].status.Link.Sent), float64(end[i].wan[0]-begin[i].wan[0]), 0.02)
	}
	p := end[0].status.Peers[0]
	t.Logf("sent %+v, received %+v", p.Sent.Link, p.Received.Link)
	if c.loss > 0 && p.Sent.Link.Retransmissions+end[1].status.Peers[0].Sent.Link.Retransmissions == 0 {
		t.Error("no retransmissions")
	}
	if c.replay == 0 {
		return
	}
	link := end[0].steady() - connected[0].steady()
	for what, r := range map[string]*recording{"replay": through, "replay of the plain link": past()} {
		if r == nil {
			continue // The recording's subtest has already failed.
		}
		got := r.predicted(t, gateways[0].Config)
		wantNear(t, what, got, link, c.replay)
	}
}

// connectQuietly starts two gateways and waits until no half-open connection remains.
func connectQuietly(l *lab.Lab, caller, called *lab.Gateway) {
	quiet := func() string {
		s, err := called.Status()
		return lab.MissingUnless(err == nil && s.Calls["quic"].HalfOpen+s.Calls["tls"].HalfOpen == 0, fmt.Sprint(s.Calls, err))
	}
	called.Start()
	lab.Eventually(l.T, lab.HangGuard, quiet)
	caller.Start()
	l.WaitUp(caller, called)
	lab.Eventually(l.T, lab.HangGuard, quiet)
}

// A recording holds a capture of the clients' LAN and the time when all clients had connected.
type recording struct {
	capture   []byte
	connected time.Time
}

// recordWorkload plays a workload, and calls connected in the pause before its first message.
func recordWorkload(l *lab.Lab, workload string, connected func()) *recording {
	const settle = 3 * time.Second
	capture, broker := l.Clients().CaptureOn("lan0", 1600), l.Broker()
	clients := l.Clients().LAN.StartRole("play", playArgs{
		Workload: workload, For: countedLength, First: l.Clients().Host4, Server: broker.Host4, Broker: broker.Host4, BrokerNS: broker.LAN.Namespace,
	})
	time.Sleep(settle)
	connected()
	at := time.Now()
	fmt.Fprintln(clients.Stdin)
	time.Sleep(countedLength)
	clients.WaitReady()
	time.Sleep(settle)
	return &recording{capture.Bytes(), at}
}

// predicted returns the link bytes that replay predicts for the workload. It excludes the initial burst of
// connections, whose batching in a live run depends on the machine's load.
func (r *recording) predicted(t *testing.T, config string) float64 {
	until := func(end time.Time) float64 {
		var part bytes.Buffer
		in, err := pcap.NewReader(bytes.NewReader(r.capture))
		if err != nil {
			t.Fatal(err)
		}
		out, _ := pcap.NewWriter(&part) // Writing to a buffer cannot fail.
		for p, err := in.Next(); err == nil && p.Time.Before(end); p, err = in.Next() {
			if f, _ := lab.FlowOf(p.Data); f.SrcPort != 0 { // Skip packets without ports, which stay on the LAN.
				_ = out.Write(p.Time, p.Data)
			}
		}
		return replayedBytes(t, config, part.Bytes())
	}
	return until(time.Now()) - until(r.connected)
}

// A readout holds a gateway's sent and received bytes according to its WAN interface and its status.
type readout struct {
	wan, reported [2]uint64
	status        engine.Status
}

// steady returns the interface's bytes in both directions, excluding handshakes and path MTU probes. Replay
// models only established connections.
func (n readout) steady() float64 {
	p := n.status.Peers[0]
	return float64(n.wan[0] + n.wan[1] - p.Sent.Link.Handshakes - p.Received.Link.Handshakes)
}

// initialReadout reads only the interface counters, so the gateway need not be running.
func initialReadout(s *lab.Site) readout {
	sent, got := s.WANCounters()
	return readout{wan: [2]uint64{sent.Bytes, got.Bytes}}
}

// takeReadout returns a consistent snapshot of the interface counters and the status.
func takeReadout(g *lab.Gateway) (now readout) {
	lab.Eventually(g.T, lab.HangGuard, func() string {
		now = initialReadout(g.Site)
		now.status = g.MustStatus()
		p := now.status.Peers[0]
		now.reported = [2]uint64{p.Sent.BytesWire, p.Received.BytesWire}
		return lab.MissingUnless(initialReadout(g.Site).wan == now.wan, "the link is never quiet")
	})
	return now
}

// wantAgreed checks that status and interface agree within 2 % on the bytes since before.
func (n readout) wantAgreed(t *testing.T, what string, before readout) {
	t.Helper()
	for d, way := range []string{"sent", "received"} {
		wan := float64(n.wan[d] - before.wan[d])
		wantNear(t, what+", "+way, float64(n.reported[d]-before.reported[d]), wan, 0.02)
	}
}

func wantNear(t *testing.T, what string, got, wan, within float64) {
	t.Helper()
	say := t.Errorf
	if math.Abs(got/wan-1) <= within {
		say = t.Logf
	}
	say("%s: %.0f bytes, the interface has %.0f: %+.2f %%", what, got, wan, 100*(got/wan-1))
}

// Bulk traffic, which is passed to the kernel in batches, is also counted correctly. The monthly total
// survives SIGKILL, even in a directory that the running gateway cannot write to.
func TestMonthlyTotalCountsBulk(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.SilenceWAN()
	gateways := l.Configure(lab.TunnelOptions{Offload: true})
	g, folder := gateways[0], filepath.Join(l.Dir, "state")
	config, err := os.ReadFile(g.Config)
	if err != nil {
		t.Fatal(err)
	}
	g.Config = l.WriteLines("metered.toml", `price = "4 EUR/GB"`, `month_file = "state/month"`, string(config))
	l.Run("install", "-d", "-m", "700", "-o", fmt.Sprint(lab.Nobody), folder)
	connectQuietly(l, g, gateways[1])
	before := [2]readout{takeReadout(g), takeReadout(gateways[1])}
	l.Iperf(l.Clients(), l.Broker(), "-n", "2M")
	time.Sleep(2 * time.Second)
	for i, g := range gateways {
		takeReadout(g).wantAgreed(t, "bulk at "+g.Site.Router.Name, before[i])
	}
	both := func(m *status.Month) uint64 { return m.Bytes + m.Previous.Bytes }
	counted := both(g.MustStatus().Month)
	time.Sleep(10 * time.Second) // Wait for two of the gateway's periodic updates of the total.
	g.Kill()
	g.Start()
	l.WaitUp(gateways...)
	if m := g.MustStatus().Month; both(m) < counted*99/100 || counted < 100_000 || m.Fault != "" {
		t.Errorf("%d bytes before the kill, then %+v", counted, m)
	}
}
