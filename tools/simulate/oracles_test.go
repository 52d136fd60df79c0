//go:build linux

package simulate

import (
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack"
	"sheaf/tunnel"
)

// Each promise is found broken where a gateway breaks it.
func TestPlantedBugs(t *testing.T) {
	// once has a bug befall one long segment, after 10 s.
	once := func(bug func(*site, []byte)) func(*site, []byte) {
		done := false
		return func(s *site, packet []byte) {
			if done || s.w.now() < 10*sec || len(packet) < 1000 {
				s.fromGateway(packet)
				return
			}
			done = true
			bug(s, packet)
		}
	}
	// drops hands out nothing from 10 s on, for a time.
	drops := func(length time.Duration) func(*site, []byte) {
		return func(s *site, packet []byte) {
			if now := s.w.now(); now < 10*sec || now > 10*sec+length {
				s.fromGateway(packet)
			}
		}
	}
	sim := newSimulator(t)
	for want, bug := range map[promise]func(*site, []byte){
		"":           once((*site).fromGateway),
		wrongByte:    once(func(s *site, b []byte) { b[1] ^= 4; s.fromGateway(b) }),
		wrongMessage: once(func(s *site, b []byte) { b[900], b[902] = b[902], b[900]; s.fromGateway(b) }),
		twice:        once(func(s *site, b []byte) { s.fromGateway(b); s.fromGateway(b) }),
		disorder:     once(func(s *site, b []byte) { time.AfterFunc(20*ms, func() { s.fromGateway(b) }) }),
		broken: once(func(s *site, b []byte) {
			f, _ := flowOf(b)
			s.fromGateway(netstack.AppendReset(nil, f.src, f.dst, header.TCP(header.IPv4(b).Payload()).SequenceNumber()))
		}),
		standstill: drops(2 * sec),
		lost:       drops(time.Hour),
		blame:      once(func(s *site, _ []byte) { slog.New(s.process).Info("epoch ended", "why", tunnel.ReasonCorrupt) }),
		noticed:    once(func(*site, []byte) { time.Sleep(5 * sec) }),
		unsettled:  once(func(s *site, _ []byte) { s.w.sites[1].uplink.outer = netip.IPv4Unspecified() }),
		leftover:   once(func(*site, []byte) { go time.Sleep(time.Hour) }),
	} {
		p := steady(1, "quic")
		p.bug, p.unnoticed = bug, true
		if found := sim.run(t, p).findings; want == "" && len(found) > 0 || want != "" && found[want] == "" {
			t.Errorf("planted %q, found %q", want, found)
		}
	}
}

// A seed gives the same packets at the same times: after other seeds, and alone in another
// program whose collector runs at other times.
func TestReplayIsExact(t *testing.T) {
	s := newSimulator(t)
	var traces []uint64
	for seed := range number(t, "SEEDS", 10) {
		trace := s.run(t, mixed(seed)).hash
		if slices.Contains(traces, trace) {
			t.Errorf("seed %d has the trace of another", seed)
		}
		traces = append(traces, trace)
		alone := exec.Command(os.Args[0], "-test.run=^TestSeeds$", "-test.v")
		alone.Env = append(os.Environ(), fmt.Sprint("SEED=", seed), "SEEDS=1", "GOGC=50", "TRACE=1")
		out, err := alone.CombinedOutput()
		if got := regexp.MustCompile(`trace \w+`).Find(out); string(got) != fmt.Sprintf("trace %016x", trace) {
			t.Errorf("seed %d: trace %016x here, %s alone (%v)", seed, trace, got, err)
		}
	}
}

// Every seed has at least three kinds of fault, and traffic for the shortest time; those
// that `go test` runs have all kinds among them.
func TestMixes(t *testing.T) {
	all := map[*kind]bool{}
	for seed := uint64(1); seed <= 10_000; seed++ {
		p, own := mixed(seed), map[*kind]bool{}
		for _, f := range p.faults {
			own[f.kind], all[f.kind] = true, true
		}
		if len(own) < 3 || slices.ContainsFunc(p.sessions, func(s session) bool { return s.due(s.messages-1) < shortest }) {
			t.Fatal(p)
		}
		if seed == fixedSeeds && len(all) < len(kinds) {
			t.Errorf("%d kinds of %d", len(all), len(kinds))
		}
	}
}

// A jump moves a process's wall clock and not its monotonic one, and a process that is
// stopped does nothing while time passes.
func TestProcessFaultsAreReal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, woke := time.Now(), make(chan time.Time)
		sched.enter(1)
		go func() {
			time.Sleep(2 * sec)
			woke <- time.Now()
		}()
		sched.enter(0)
		time.Sleep(sec)
		sched.stop(1, true)
		sched.jump(1, int64(-time.Hour))
		time.Sleep(9 * sec)
		sched.stop(1, false)
		at := <-woke
		if monotonic, wall := at.Sub(began), at.Round(0).Sub(began); monotonic != 10*sec || wall != 10*sec-time.Hour {
			t.Errorf("woke after %v, by its wall clock %v", monotonic, wall)
		}
	})
}
