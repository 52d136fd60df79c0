package e2e

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/pcap"
)

// A countedCase is a workload over a tunnel whose counters are compared with the interface's.
type countedCase struct {
	name, workload, config string
	ipv6                   bool
	loss                   float64
	replay                 float64 // within which part replay is to predict it; 0 where it is not sparse
}

// countedLength is that of each case.
const countedLength = 30 * time.Second

// What status says of the link is within 2 % of the WAN interface's own counts, at both
// gateways, each way. What replay makes of sparse traffic is within 10 % of them, whether it was
// captured beside the tunnel or on a plain link.
func TestCounters(t *testing.T) {
	sideBySide(t)
	const tls, plain, metered = `carrier = ["tls"]`, `carrier = ["plain"]`, `profile = "metered"`
	var all sync.WaitGroup
	past := map[string]func() *recording{}
	for _, workload := range []string{"telemetry-20", "idle-100"} {
		past[workload] = sync.OnceValue(func() (r *recording) {
			t.Run(workload+",plain link", func(t *testing.T) {
				l := cell{Workload: workload}.build(t)
				l.plainRoutes(true)
				r = l.record(workload, func() {})
			})
			return r
		})
		all.Go(func() { past[workload]() })
	}
	for _, c := range []countedCase{
		{name: "telemetry,IPv6", workload: "telemetry-20", ipv6: true, replay: 0.10},
		{name: "pings", workload: "idle-100", replay: 0.10},
		{name: "tls", workload: "telemetry-20", config: tls, replay: 0.10},
		// Hosts send much of this again, by timeouts that take minutes to settle.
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
	for i, s := range l.sites {
		o := l.sites[1-i]
		s.gw.run("nft", "insert rule ip6 hush out meta l4proto { tcp, udp } accept")
		s.gw.run("nft", "table ip hush { chain out { type filter hook output priority 0; oifname wan0 meta l4proto icmp drop; }; }")
		s.gw.ip(fmt.Sprintf("neigh replace %s dev wan0 nud permanent lladdr %s", o.wan6, o.wanDevice().HardwareAddr))
	}
	gateways := l.configure(tunnelOptions{offload: true, top: c.config, outside6: c.ipv6})
	begin := [2]readout{l.sites[0].readout(), l.sites[1].readout()}
	l.connectQuietly(gateways[0], gateways[1])
	if c.loss > 0 {
		defer l.relay(wire{Delay: 5 * time.Millisecond, Loss: c.loss})()
	}
	var connected [2]readout
	through := l.record(c.workload, func() { connected = [2]readout{gateways[0].readout(), gateways[1].readout()} })
	end := [2]readout{gateways[0].readout(), gateways[1].readout()}
	for i, g := range gateways {
		end[i].wantAgreed(t, "traffic at "+g.site.gw.name, connected[i])
		// What comes for a call that was given up for a later one reaches no socket.
		wantNear(t, "all that "+g.site.gw.name+" sent", float64(end[i].status.Link.Sent), float64(end[i].wan[0]-begin[i].wan[0]), 0.02)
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
			continue // it has failed
		}
		got := r.predicted(t, gateways[0].config)
		wantNear(t, what, got, link, c.replay)
	}
}

// connectQuietly starts two gateways, and returns when no call is left that was given up.
func (l *lab) connectQuietly(caller, called *gateway) {
	quiet := func() string {
		s, err := called.status()
		return missingUnless(err == nil && s.Calls["quic"].HalfOpen+s.Calls["tls"].HalfOpen == 0, fmt.Sprint(s.Calls, err))
	}
	called.start()
	eventually(l.t, hangGuard, quiet)
	caller.start()
	l.waitUp(caller, called)
	eventually(l.t, hangGuard, quiet)
}

// A recording is a capture of the clients' LAN, and when all of them were connected.
type recording struct {
	capture   []byte
	connected time.Time
}

// record plays a workload, and calls connected in the pause before its first message.
func (l *lab) record(workload string, connected func()) *recording {
	const settle = 3 * time.Second
	capture, broker := l.clients().captureOn("lan0", 1600), l.broker()
	clients := l.clients().lan.help("play", playing{
		Workload: workload, For: countedLength, First: l.clients().host4, Server: broker.host4, Broker: broker.host4, BrokerNS: broker.lan.ns,
	})
	time.Sleep(settle)
	connected()
	at := time.Now()
	fmt.Fprintln(clients.stdin)
	time.Sleep(countedLength)
	clients.waitReady()
	time.Sleep(settle)
	return &recording{capture.bytes(), at}
}

// predicted returns the bytes on the link that replay tells for the workload. The burst of connects
// before it is not sparse: how many share a frame live depends on how busy the machine is.
func (r *recording) predicted(t *testing.T, config string) float64 {
	until := func(end time.Time) float64 {
		var part bytes.Buffer
		in, err := pcap.NewReader(bytes.NewReader(r.capture))
		if err != nil {
			t.Fatal(err)
		}
		out, _ := pcap.NewWriter(&part) // a buffer takes all
		for p, err := in.Next(); err == nil && p.Time.Before(end); p, err = in.Next() {
			if f, _ := flowOf(p.Data); f.sport != 0 { // not what stays on the LAN
				_ = out.Write(p.Time, p.Data)
			}
		}
		return replayedBytes(t, config, part.Bytes())
	}
	return until(time.Now()) - until(r.connected)
}

// A readout is the bytes that a gateway has sent and received, by its interface and by its status.
type readout struct {
	wan, told [2]uint64
	status    engine.Status
}

// steady returns the interface's bytes of both ways, but for calls and late probes of the path's
// size: replay is of gateways that are connected.
func (n readout) steady() float64 {
	p := n.status.Peers[0]
	return float64(n.wan[0] + n.wan[1] - p.Sent.Link.Handshakes - p.Received.Link.Handshakes)
}

// readout returns that of a gateway which does not run yet.
func (s *site) readout() readout {
	sent, got := s.wanCount()
	return readout{wan: [2]uint64{sent.bytes, got.bytes}}
}

// readout returns both counts of one moment.
func (g *gateway) readout() (now readout) {
	eventually(g.t, hangGuard, func() string {
		now = g.site.readout()
		now.status = g.mustStatus()
		p := now.status.Peers[0]
		now.told = [2]uint64{p.Sent.BytesWire, p.Received.BytesWire}
		return missingUnless(g.site.readout().wan == now.wan, "the link is never quiet")
	})
	return now
}

// wantAgreed holds what was counted since before.
func (n readout) wantAgreed(t *testing.T, what string, before readout) {
	t.Helper()
	for d, way := range []string{"sent", "received"} {
		wan := float64(n.wan[d] - before.wan[d])
		wantNear(t, what+", "+way, float64(n.told[d]-before.told[d]), wan, 0.02)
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

// Bulk, of which the kernel takes many packets at a time, is counted as well. The month outlives
// a kill, in a folder that the gateway may not write to once it runs.
func TestMonthOfBulk(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.hush()
	gateways := l.configure(tunnelOptions{offload: true})
	g, folder := gateways[0], filepath.Join(l.dir, "state")
	config, err := os.ReadFile(g.config)
	if err != nil {
		t.Fatal(err)
	}
	g.config = l.writeLines("metered.toml", `price = "4 EUR/GB"`, `month_file = "state/month"`, string(config))
	l.command("install", "-d", "-m", "700", "-o", fmt.Sprint(nobody), folder)
	l.connectQuietly(g, gateways[1])
	before := [2]readout{g.readout(), gateways[1].readout()}
	l.iperf(l.clients(), l.broker(), "-n", "2M")
	time.Sleep(2 * time.Second)
	for i, g := range gateways {
		g.readout().wantAgreed(t, "bulk at "+g.site.gw.name, before[i])
	}
	both := func(m *engine.MonthStatus) uint64 { return m.Bytes + m.Previous.Bytes }
	counted := both(g.mustStatus().Month)
	time.Sleep(10 * time.Second) // twice as long as it takes to look
	g.kill()
	g.start()
	l.waitUp(gateways...)
	if m := g.mustStatus().Month; both(m) < counted*99/100 || counted < 100_000 || m.Fault != "" {
		t.Errorf("%d bytes before the kill, then %+v", counted, m)
	}
}
