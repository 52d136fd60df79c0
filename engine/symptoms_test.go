package engine

import (
	"fmt"
	"testing"
	"time"

	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

func TestSilentHosts(t *testing.T) {
	segment := func(from, to string, flags byte) *ip.Header {
		var h ip.Header
		_ = h.Parse(set(set(append(datagram(from, to), make([]byte, 12)...), 9, ip.TCP), 20+flagsAt, flags))
		return &h
	}
	const client, broker, syn = "10.1.0.7", "10.2.0.10", byte(parsers.FlagSYN)
	ask, answer := segment(client, broker, syn), segment(broker, client, syn|byte(parsers.FlagACK))
	var s symptoms
	want := func(now time.Duration, n int) {
		t.Helper()
		if got := s.status(now); len(got.SilentHere) != n || len(got.SilentThere) > 0 {
			t.Fatalf("%+v, want %d here", got, n)
		}
	}
	s.see(0, tunnel.Received, ask)
	want(silentAfter, 0)
	s.see(0, tunnel.Received, ask)
	want(silentAfter-1, 0)
	want(silentAfter, 1)
	scan := func(now time.Duration, tries int) {
		for i := range 3 * maxAwaited * tries {
			s.see(now, tunnel.Received, segment(client, fmt.Sprint("10.2.1.", i/tries), syn))
		}
	}
	scan(1, 1)
	s.see(1, tunnel.Received, answer) // the wrong way
	want(Recent-1, 1)
	want(Recent, 0)
	s.see(1, tunnel.Sent, answer)
	want(time.Minute, 0)
	scan(2, 5)
	want(time.Minute, maxAwaited)
	s.see(2*Recent, tunnel.Received, ask)
	s.see(2*Recent, tunnel.Received, ask)
	want(2*Recent+silentAfter, 1)
	if n := testing.AllocsPerRun(10, func() { s.see(0, tunnel.Received, ask); s.see(0, tunnel.Sent, answer) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// Restarts and new epochs are no clone; a run that comes back is one, and news once.
func TestClones(t *testing.T) {
	for runs, want := range map[string]int{"aaa": 0, "aabbcc": 0, "aba": 1, "ababab": 1, "abcdefgha": 1, "abcdefghia": 0} {
		var s symptoms
		news := 0
		for _, r := range runs {
			if s.greet(0, [8]byte{byte(r)}, string(r)) != nil {
				news++
			}
		}
		if got := s.status(Recent - 1).Clones; news != want || len(got) != 2*want || s.status(Recent).Clones != nil {
			t.Errorf("%s: news %d times, clones %q", runs, news, got)
		}
	}
}
