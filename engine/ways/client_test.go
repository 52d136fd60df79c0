package ways

import (
	"slices"
	"testing"
)

var (
	// neighbour is a second program at the address of tunnel.attempts.
	neighbour   = Client{Address: address(1), Program: 2}
	deniedAtHub = fate{Denied, Denied, Denied, Used}
)

func TestProgramsAtOneAddressHaveTheirOwnWays(t *testing.T) {
	w, got := newTunnel(), series{}
	for range 6 {
		got = append(got, w.attempts(1, turnedAway)...)
		if way, _ := w.attempt(neighbour, healthy); way != AtSite {
			t.Fatalf("after %s, the healthy program takes way %d", got, way)
		}
	}
	if got.String() != "site site encrypted direct direct direct" {
		t.Errorf("the other program takes %s", got)
	}
}

func TestAddressWithAWorkingProgramIsNotLockedOut(t *testing.T) {
	for client, want := range map[Client]int{neighbour: 0, clientAt(1): 1, clientAt(2): 1} {
		w := newTunnel()
		w.attempt(client, healthy)
		w.attempts(Hub.Limit+1, lockedOut)
		if got := w.hub.Lockouts(w.now, minute); len(got) != want {
			t.Errorf("after a success of %v, the lockouts are %v", client, got)
		}
	}
}

func TestClientThatAlwaysLooksDifferentGetsIn(t *testing.T) {
	w, last := newTunnel(), maxPrograms+Site.Limit
	for i := range last + 3 {
		if _, hasWorked := w.attempt(Client{Address: address(1), Program: Program(1 + i)}, turnedAway); hasWorked != (i >= last) {
			t.Errorf("attempt %d has worked: %v", i, hasWorked)
		}
	}
	if n := w.site.breakers.count; n != maxPrograms+1 {
		t.Errorf("%d programs are remembered", n)
	}
}

// Two programs look the same. No way helps the one, and the other connects every minute.
func TestLoginsRenewAnExcuse(t *testing.T) {
	for _, broken := range []fate{lockedOut, {Denied, Denied, Denied, Denied}, {Unused, Unused, Unused, Unused}} {
		w := newTunnel()
		w.attempts(Site.Limit+1, broken)
		for range 30 {
			if got := append(w.attempts(1, healthy), w.attempts(60, broken)...); slices.Max(got) != AtSite {
				t.Fatalf("with %v, they take %s", broken, got)
			}
		}
		w.now += FirstPause
		if got := w.attempts(Site.Limit+1, deniedAtHub); got[Site.Limit] != Direct {
			t.Errorf("once the broker refuses the hub, they take %s", got)
		}
	}
}

// Both programs look the same, and the other one connects forty times as often.
func TestOddProgramGetsInBesideATwin(t *testing.T) {
	const twinEvery, oddEvery = 3 * sec, 2 * minute
	for name, c := range map[string]struct{ twin, odd fate }{
		"the twin is healthy":                      {healthy, incompatible},
		"the twin is healthy, and only it gets in": {healthy, turnedAway},
		"the twin distrusts the CA":                {lockedOut, fate{Unused, Unused, Used, Used}},
		"both fail in the handshake":               {lockedOut, fate{NoHandshake, NoHandshake, Used, Used}},
		"both leave after the handshake":           {fate{Unused, Unused, Unused, Unused}, fate{Unused, Unused, Used, Used}},
		"the twin only checks the port":            {fate{Unused, Unused, Unused, Unused}, turnedAway},
		"the twin's password is wrong":             {fate{Denied, Denied, Denied, Denied}, incompatible},
	} {
		w, hasWorked := newTunnel(), false
		for end := w.now + 15*minute; !hasWorked && w.now < end; {
			for next := w.now + oddEvery; w.now < next; w.now += twinEvery {
				w.attempt(clientAt(1), c.twin)
			}
			_, hasWorked = w.attempt(clientAt(1), c.odd)
		}
		if !hasWorked {
			t.Errorf("%s: the other program does not get in", name)
		}
	}
}

// A healthy program that looks the same and connects during those minutes follows the broken one.
func TestFallbackGetsOneExcuseInFour(t *testing.T) {
	w, got := newTunnel(), series{}
	for range 2 * turnCycle {
		w.attempts(Hub.Limit+Site.Limit, lockedOut)
		got = append(got, w.attempts(1, lockedOut)...)
		w.now += FirstPause
	}
	if got.String() != "site encrypted site site site encrypted site site" {
		t.Errorf("during its excuses, the broken program takes %s", got)
	}
}

func TestPresumptionIsCorrectedForANeighbour(t *testing.T) {
	w := newTunnel()
	w.attempts(Site.Limit, turnedAway)
	presumed := w.site.Presume(w.now, address(1))
	if own := w.site.Identify(presumed, neighbour.Program); presumed.Way != Direct || own.Way != Encrypted {
		t.Errorf("way %d is presumed, and the neighbour's is %d", presumed.Way, own.Way)
	}
}

func TestCommandWithAForeignCertificateBarsItsHostBriefly(t *testing.T) {
	w, r := newTunnel(), &resident{client: clientAt(1)}
	if got := append(w.attempts(1, healthy), w.attempts(2, foreign)...); got.String() != "site site encrypted" {
		t.Fatalf("the host takes %s", got)
	}
	w.run(FirstPause+2*sec, r, healthy)
	if r.way != AtSite {
		t.Errorf("a healthy program takes way %d", r.way)
	}
}
