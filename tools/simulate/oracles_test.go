//go:build linux

package simulate

import (
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack"
	"sheaf/tunnel"
)

// The simulator detects a planted violation of each promise.
func TestPlantedBugs(t *testing.T) {
	skipIfShort(t)
	// once applies a bug to one long segment after 10 s.
	once := func(bug func(*site, []byte)) func(*site, []byte) {
		var done atomic.Bool
		return func(s *site, packet []byte) {
			if s.w.now() < 10*sec || len(packet) < 1000 || done.Swap(true) {
				s.fromGateway(packet)
				return
			}
			bug(s, packet)
		}
	}
	// drops discards all packets for the given time, starting at 10 s.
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
		blame: once(func(s *site, _ []byte) {
			slog.New(read(s.w, &s.process)).Info("epoch ended", "why", tunnel.ReasonCorrupt)
		}),
		noticed: once(func(*site, []byte) {}),
		unsettled: once(func(s *site, _ []byte) {
			s.w.locked(func() { s.w.sites[1].uplink.outer = netip.IPv4Unspecified() })
		}),
		leftover: once(func(*site, []byte) { go time.Sleep(time.Hour) }),
	} {
		p := steady(1, "quic")
		p.bug, p.unnoticed = bug, true
		if found := sim.run(t, p).findings; want == "" && len(found) > 0 || want != "" && found[want] == "" {
			t.Errorf("planted %q, found %q", want, found)
		}
	}
}

// Every seed has at least three kinds of fault, and traffic for the minimum duration. The seeds that `go
// test` runs cover all kinds.
func TestMixes(t *testing.T) {
	all := map[*kind]bool{}
	for seed := uint64(1); seed <= 10_000; seed++ {
		p, own := mixed(seed), map[*kind]bool{}
		for _, f := range p.faults {
			own[f.kind], all[f.kind] = true, true
		}
		if len(own) < 3 || slices.ContainsFunc(p.sessions, func(s session) bool { return s.due(s.messages-1) < shortest }) {
			t.Fatalf("the plan is %+v, want at least 3 kinds of fault, and no session that ends before %v", p, shortest)
		}
		if seed == fixedSeeds && len(all) < len(kinds) {
			t.Errorf("%d kinds of %d", len(all), len(kinds))
		}
	}
}
