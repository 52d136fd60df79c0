package ways

import (
	"strings"
	"testing"
	"time"
)

var (
	// neighbour is a second program at the address of tunnel.attempts.
	neighbour   = Client{Address: address(1), Program: 2}
	deniedAtHub = fate{Denied, Denied, Denied, Used}
)

func TestProgramsAtOneAddressHaveTheirOwnWays(t *testing.T) {
	w, got := newTunnel(), ""
	for range 6 {
		got += w.attempts(1, turnedAway)
		if way, _ := w.attempt(neighbour, healthy); way != AtSite {
			t.Fatalf("after %s, the healthy program takes way %d", got, way)
		}
	}
	if got != "SSHEDD" {
		t.Errorf("the other program takes %s", got)
	}
}

func TestAddressWithAWorkingProgramIsNotLockedOut(t *testing.T) {
	for client, want := range map[Client]int{neighbour: 0, clientAt(1): 1, clientAt(2): 1} {
		w := newTunnel()
		w.attempt(client, healthy)
		w.attempts(hubSearch, lockedOut)
		if got := w.hub.Lockouts(w.now, minute); len(got) != want {
			t.Errorf("after a success of %v, the lockouts are %v", client, got)
		}
	}
}

func TestClientThatAlwaysLooksDifferentGetsIn(t *testing.T) {
	w, last := newTunnel(), maxPrograms+Site.FailureLimit
	for i := range last + 3 {
		if _, hasWorked := w.attempt(Client{Address: address(1), Program: Program(1 + i)}, turnedAway); hasWorked != (i >= last) {
			t.Errorf("attempt %d has worked: %v", i, hasWorked)
		}
	}
	if n := w.site.devices.count; n != maxPrograms+1 {
		t.Errorf("%d programs are remembered", n)
	}
}

func TestOwnFaultsBeginASearchLate(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*tunnel)
		want      time.Duration
	}{
		"nobody gets in":      {func(w *tunnel) { w.now += sec }, ownFaultTime},
		"another one gets in": {func(w *tunnel) { w.attempt(clientAt(2), healthy) }, trustTime},
	} {
		for _, f := range []fate{deniedAtHub, {Unused, Unused, Unused, Used}} {
			w, got := newTunnel(), ""
			want := strings.Repeat("S", 1+int(c.want/(2*sec))) + "DD"
			for range want {
				got += w.attempts(1, f)
				c.meanwhile(w)
			}
			if got != want {
				t.Errorf("%s: the device takes %s, want %s", name, got, want)
			}
		}
	}
}

// Two programs look the same. No way helps the one, and the other connects every minute.
func TestSuccessesOutweighFailures(t *testing.T) {
	for _, broken := range []fate{lockedOut, {Denied, Denied, Denied, Denied}} {
		w := newTunnel()
		w.attempts(Site.FailureLimit+1, broken)
		for range 30 {
			if got := w.attempts(1, healthy) + w.attempts(60, broken); strings.Trim(got, "S") != "" {
				t.Fatalf("with %v, they take %s", broken, got)
			}
		}
		w.now += trustTime
		if got := w.attempts(2, deniedAtHub) + w.attempts(2, turnedAway); !strings.HasSuffix(got, "D") {
			t.Errorf("once the broker refuses the hub, they take %s", got)
		}
	}
}

func TestSuccessesAreBounded(t *testing.T) {
	var s successes
	for i := range MaxDevices + 1 {
		s.add(hour, clientAt(i))
		s.add(hour, clientAt(i))
		if len(s.byClient) != i%MaxDevices+1 {
			t.Fatalf("%d of %d are remembered", len(s.byClient), i+1)
		}
	}
}

func TestSearchEndsIfOnlyNeighboursConnect(t *testing.T) {
	for away, want := range map[time.Duration]Way{minAbsence - 1: Direct, minAbsence: Encrypted} {
		w := newTunnel()
		w.attempts(Site.FailureLimit, turnedAway)
		own := w.site.Identify(w.site.Presume(w.now, address(1)), neighbour.Program)
		if next := w.site.Presume(w.now+away, address(1)); own.Way != Encrypted || next.Way != want {
			t.Errorf("the neighbour's way is %d, and after %v, way %d is presumed", own.Way, away, next.Way)
		}
	}
}

func TestCommandWithAForeignCertificateBarsItsHostBriefly(t *testing.T) {
	w, r := newTunnel(), &resident{client: clientAt(1)}
	if got := w.attempts(1, healthy) + w.attempts(2, foreign); got != "SSE" {
		t.Fatalf("the host takes %s", got)
	}
	w.run(minAbsence+sec, r, healthy)
	if r.way != AtSite {
		t.Errorf("a healthy program takes way %d", r.way)
	}
}

func TestForeignCertificateThatStaysIsRarelyDisturbed(t *testing.T) {
	w, r := newTunnel(), &resident{client: clientAt(1)}
	w.attempts(1, healthy)
	w.run(day, r, foreign)
	if len(r.resets) != 4 || r.way != Encrypted {
		t.Errorf("it takes way %d after the resets at %v", r.way, r.resets)
	}
}
