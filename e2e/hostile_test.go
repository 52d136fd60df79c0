//go:build linux

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/forge"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/limit/tablesize"
	"sheaf/engine/status"
	format "sheaf/engine/wire"
	"sheaf/tunnel"
)

// An attack is what a hostile peer writes on both lanes, in epoch after epoch.
type attack struct {
	name  string
	write func(p *forge.Peer, l format.Limits)
	seals bool
	rate  float64       // rate overrides the packet rate limit, whose default a small machine cannot reach.
	hold  time.Duration // hold is how long an epoch stays open after its last frame.
	// cores overrides the peer's share of CPU time. The charge for one frame has a cap, so a slow machine cannot exceed the default.
	cores float64
	// struck reports whether the gateway's status shows the attack's full effect.
	struck func(p *status.Peer) bool
}

func holds(mib int64, epochs uint64) func(*status.Peer) bool {
	return func(p *status.Peer) bool { return p.Memory.Received >= mib<<20 && p.Lanes[0].Epochs >= epochs }
}

func endedFor(why string) func(*status.Peer) bool {
	return func(p *status.Peer) bool {
		return p.Lanes[0].Epochs > 2 && strings.Contains(p.Lanes[0].Ended, why)
	}
}

var attacks = []attack{
	{name: "bodies", struck: holds(12, 2), hold: time.Second, write: func(p *forge.Peer, l format.Limits) {
		p.History() // The two lanes keep 8 MiB of bodies here, and 4 MiB in templates.
		p.Bodies(int(l.Templates) / 2)
	}},
	{name: "every table", struck: holds(18, 2), hold: 2 * time.Second, write: func(p *forge.Peer, _ format.Limits) { p.Memory() }},
	{name: "every table and echoes", struck: holds(18, 2), hold: 2 * time.Second, write: func(p *forge.Peer, l format.Limits) {
		p.Memory()
		p.Echoes(int(l.Templates))
	}},
	{name: "TLS records", struck: endedFor("exceed the memory limit"), seals: true, write: func(p *forge.Peer, _ format.Limits) { p.Records(2000, 16000) }},
	{name: "decisions", struck: endedFor("work of a frame"), write: func(p *forge.Peer, _ format.Limits) { p.Decisions(200, false) }},
	{
		name: "decisions paid for", cores: 0.1, struck: func(p *status.Peer) bool { return p.Received.Frames > 2 && p.Throttled > 0 },
		write: func(p *forge.Peer, _ format.Limits) { p.Decisions(codec.MaxWork/forge.DecisionsWork, true) },
	},
	{
		name: "packets and sets", struck: func(p *status.Peer) bool { return p.Received.Packets > 100_000 },
		write: func(p *forge.Peer, _ format.Limits) { p.Sets(300) },
	},
	{
		name: "packets past a rate", rate: 5000, struck: func(p *status.Peer) bool { return p.Refusals.Rate > 409_500 },
		write: func(p *forge.Peer, _ format.Limits) { p.Sets(300) },
	},
	{name: "epochs", struck: endedFor("malformed"), write: func(*forge.Peer, format.Limits) {}},
}

// A hostile is a peer that has a valid key.
type hostile struct {
	Key, Peer, Endpoint string // These are the key's path, and the gateway's fingerprint and host:port.
	Attack              int
}

func runHostilePeer(a hostile) (any, error) {
	key, peers, err := impersonate(a.Key, a.Peer, a.Endpoint)
	if err != nil {
		return nil, err
	}
	var all sync.WaitGroup
	var epochs [tunnel.NumClasses][]byte
	for class := range tunnel.NumClasses {
		all.Go(func() { epochs[class] = attacks[a.Attack].epoch(class) })
	}
	all.Wait()
	t, err := tunnel.New(tunnel.Config{
		Key: key, BackoffMin: time.Millisecond, BackoffMax: time.Millisecond,
		Peers: peers,
	})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for class := range tunnel.NumClasses {
		go func() {
			for ctx.Err() == nil {
				if l, err := t.Peer("peer").Lane(ctx, class); err == nil {
					_, _ = l.Write(epochs[class][:format.HelloLen])
					_, _ = io.CopyN(io.Discard, l, format.HelloLen)
					l.EnableTransfers(false)
					go func() {
						_, _ = l.Write(epochs[class][format.HelloLen:])
						time.Sleep(attacks[a.Attack].hold)
						_, _ = l.Write([]byte{2, 0}) // a frame too short for its digest
					}()
					_, err = io.Copy(io.Discard, l)
					l.Reset(err)
				}
			}
		}()
	}
	lab.SignalReady()
	lab.AwaitFinish()
	return nil, nil
}

// epoch returns the bytes that the attack sends in one epoch of a lane.
func (a *attack) epoch(class tunnel.Class) []byte {
	h := format.Hello{Min: format.Version, Max: format.Version, Limits: tablesize.Limits(0, class), Ends: true, Seals: a.seals}
	var sealer codec.Sealer
	if a.seals {
		sealer = seal.NewTable(seal.Config{}, 0)
	}
	p := forge.Attacker(h.Limits, sealer)
	if class == tunnel.ClassBulk {
		p.Port = 9 // so that the host's resets come back on this lane
	}
	a.write(p, h.Limits)
	return append(format.AppendHello(nil, h), slices.Concat(p.Frames...)...)
}

// roundTrips returns the RTTs of twenty pings in milliseconds. A lost ping counts as one second.
func roundTrips(n *lab.Node, to string) []float64 {
	out, _ := n.Try("ping", "-n", "-c", "20", "-i", "0.02", "-W", "1", to)
	times := slices.Repeat([]float64{1000}, 20)
	for i, m := range regexp.MustCompile(`time=([0-9.]+)`).FindAllStringSubmatch(out, len(times)) {
		times[i], _ = strconv.ParseFloat(m[1], 64)
	}
	return times
}

// peakMemory returns the process's peak RSS in MiB.
func peakMemory(p *lab.Process) float64 {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	_, line, _ := strings.Cut(string(b), "VmHWM:")
	var kb float64
	if _, err := fmt.Sscan(line, &kb); err != nil {
		p.T.Fatalf("%s: no VmHWM: %v", p.Name, err)
	}
	return kb / 1024
}

// An authenticated peer sends worst-case frames, both valid and invalid. The gateway's resource use stays
// bounded under the default limits, and its other peer is barely affected. The stall timeout is long, so that
// the hostile peer need not send acknowledgements.
func TestHostilePeer(t *testing.T) {
	l := lab.New(t, 3)
	gateways := l.Configure(lab.TunnelOptions{
		Offload: true, Top: "stall = \"60s\"\nmetrics = \"127.0.0.1:9747\"",
		Tables: map[*lab.Site]string{l.Broker(): "[[tls]]\nserver = [\"10.2.0.10:8883\"]\n"},
	})
	config, err := os.ReadFile(gateways[1].Config)
	if err != nil {
		t.Fatal(err)
	}
	for i, a := range attacks {
		t.Run(a.name, func(t *testing.T) {
			defer func(outer *testing.T) { l.T = outer }(l.T)
			l.T = t
			if err := os.WriteFile(gateways[1].Config, fmt.Appendf(config, "[rate]\npackets = %.0f\nprocessor = %.1f\n", a.rate, a.cores), 0o600); err != nil {
				t.Fatal(err)
			}
			runUnderAttack(l, i, gateways[1], gateways[2])
		})
	}
}

// runUnderAttack runs a gateway and an honest peer, and then an attack from the clients' site.
func runUnderAttack(l *lab.Lab, attack int, g, honest *lab.Gateway) {
	t, from := l.T, l.Clients().Router
	pings := func() []float64 { return roundTrips(honest.Site.LAN, l.Broker().Host4.String()) }
	middle := func(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }
	onLAN := func() float64 {
		n, _ := strconv.ParseFloat(strings.TrimSpace(g.Site.Router.Run("cat", "/sys/class/net/lan0/statistics/tx_packets")), 64)
		return n
	}
	g.Start()
	honest.Start()
	l.WaitUp(honest)
	calm, memory, packets, lines := middle(pings()), peakMemory(g.Process), onLAN(), strings.Count(g.Log.String(), "\n")

	h := from.StartRole("hostile", hostile{filepath.Join(l.Dir, from.Name+".key"), g.Fingerprint, g.Site.WAN4.String() + ":4747", attack})
	began := time.Now()
	var times []float64
	var slowest time.Duration
	var s engine.Status
	for struck := false; !struck || time.Since(began) < lab.Seconds(6, 2); {
		times = append(times, pings()...)
		asked := time.Now()
		s = g.MustStatus()
		metrics := g.Site.Router.Run("bash", "-c", `exec 3<>/dev/tcp/127.0.0.1/9747; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3`)
		slowest = max(slowest, time.Since(asked))
		if !strings.Contains(metrics, "sheaf_memory_bytes") {
			t.Fatalf("no metrics, but %s", metrics)
		}
		struck = struck || attacks[attack].struck(&s.Peers[0])
		if !struck && time.Since(began) > lab.HangGuard {
			t.Fatalf("the attack came to nothing: %+v", s.Peers[0])
		}
	}
	memory, packets, lines = peakMemory(g.Process)-memory, onLAN()-packets, strings.Count(g.Log.String(), "\n")-lines
	took := time.Since(began).Seconds()
	lab.WantNothingLost(t, honest)
	asked := time.Now()
	g.Terminate()
	lab.ObserveTime(t, "shutdown", time.Since(asked), 0)
	lab.ObserveTime(t, "slowest status and metrics", slowest, 0)
	lab.Observe(t, lab.Sample{What: "another peer's ping against an idle gateway, ms", Value: middle(times), Baseline: calm})
	if middle(times) >= 1000 {
		t.Error("most pings of the other peer were lost")
	}
	honest.Terminate()
	h.Finish(nil)

	report := fmt.Sprintf("%.1f s, %d epochs, %d MiB counted, %.1f MiB more resident", took, s.Peers[0].Lanes[0].Epochs, s.Memory.Peak>>20, memory)
	// The budget is exact. Resident memory also includes garbage, which a busy machine collects late.
	const budget = 64
	lab.WantAtMost(t, "accounted memory in MiB", float64(s.Memory.Peak)/(1<<20), budget)
	lab.WantAtMost(t, "growth of resident memory in MiB", memory, 1.5*budget)
	lab.Observe(t, lab.Sample{What: "growth of resident memory, MiB", Value: memory, Limit: 1.25 * budget})
	for _, m := range []struct {
		what      string
		got, most float64
	}{
		{"packets on the LAN", packets, cmp.Or(attacks[attack].rate, 100_000)*(took+1) + float64(len(times))}, // Allow for the burst and for packets sent before timing began.
		{"lines of log", float64(lines), 60},
	} {
		report += fmt.Sprintf("; %.2f %s", m.got, m.what)
		if m.got > m.most {
			t.Errorf("%.2f %s, %.0f at most", m.got, m.what, m.most)
		}
	}
	t.Log(report)
}
