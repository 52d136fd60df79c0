package monitor

import (
	"fmt"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/packet/packettest"
	"sheaf/engine/status"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

func TestSilentHosts(t *testing.T) {
	segment := func(from, to string, flags byte) *ip.Header {
		var h ip.Header
		_ = h.Parse(packettest.Set(packettest.Set(append(packettest.UDP(from, to), make([]byte, 12)...), 9, ip.TCP), 20+header.TCPFlagsOffset, flags))
		return &h
	}
	const client, broker, syn = "10.1.0.7", "10.2.0.10", byte(parsers.FlagSYN)
	ask, answer := segment(client, broker, syn), segment(broker, client, syn|byte(parsers.FlagACK))
	var s Symptoms
	want := func(now time.Duration, n int) {
		t.Helper()
		if got := s.Status(now); len(got.SilentHere) != n || len(got.SilentThere) > 0 {
			t.Fatalf("%+v, want %d here", got, n)
		}
	}
	s.Observe(0, tunnel.Received, ask)
	want(silentAfter, 0)
	s.Observe(0, tunnel.Received, ask)
	want(silentAfter-1, 0)
	want(silentAfter, 1)
	scan := func(now time.Duration, tries int) {
		for i := range 3 * maxAwaited * tries {
			s.Observe(now, tunnel.Received, segment(client, fmt.Sprint("10.2.1.", i/tries), syn))
		}
	}
	scan(1, 1)
	s.Observe(1, tunnel.Received, answer) // the wrong direction
	want(status.Recent-1, 1)
	want(status.Recent, 0)
	s.Observe(1, tunnel.Sent, answer)
	want(time.Minute, 0)
	scan(2, 5)
	want(time.Minute, maxAwaited)
	s.Observe(2*status.Recent, tunnel.Received, ask)
	s.Observe(2*status.Recent, tunnel.Received, ask)
	want(2*status.Recent+silentAfter, 1)
	if n := testing.AllocsPerRun(10, func() { s.Observe(0, tunnel.Received, ask); s.Observe(0, tunnel.Sent, answer) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// Restarts and new epochs are not clones. An instance that returns is one, and is reported once.
func TestProcessesWithDifferentKeysAreNoClones(t *testing.T) {
	var s Symptoms
	for _, hub := range []byte("abab") {
		s.SetKey(tunnel.Fingerprint{hub})
		if clones := s.Hello(0, [8]byte{hub}, string(hub)); clones != nil {
			t.Fatalf("clones at %q", clones)
		}
	}
}

func TestClones(t *testing.T) {
	for instances, want := range map[string]int{"aaa": 0, "aabbcc": 0, "aba": 1, "ababab": 1, "abcdefgha": 1, "abcdefghia": 0} {
		var s Symptoms
		clones := 0
		for _, r := range instances {
			if s.Hello(0, [8]byte{byte(r)}, string(r)) != nil {
				clones++
			}
		}
		if got := s.Status(status.Recent - 1).Clones; clones != want || len(got) != 2*want || s.Status(status.Recent).Clones != nil {
			t.Errorf("%s: clones %d times, clones %q", instances, clones, got)
		}
	}
}
