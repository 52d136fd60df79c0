package lane

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/wire"
	"sheaf/internal/testbed/logtest"
	"sheaf/tunnel"
)

const steady = 10 * time.Second

// A lane is what its epochs are, one after the other.
func TestHealth(t *testing.T) {
	var h healthState
	why := errors.New("why")
	at := func(now time.Duration, away time.Duration, fault string) {
		t.Helper()
		if got := h.Downtime(now); got != away {
			t.Errorf("at %v: away %v, want %v", now, got, away)
		}
		if got := fmt.Sprint(h.Fault(now)); got != fault {
			t.Errorf("at %v: fault %q, want %q", now, got, fault)
		}
	}
	at(0, 0, errNoEpoch.Error())
	at(3*time.Second, 3*time.Second, errNoEpoch.Error())
	for i := range unstableFlaps + 2 {
		if again := h.End(4*time.Second, why); again != i+1 { // handshakes that fail
			t.Errorf("%d in a row", again)
		}
	}
	at(5*time.Second, 5*time.Second, "why")

	h.Begin(6*time.Second, steady) // they are forgotten
	at(6*time.Second, 0, "<nil>")
	h.End(16*time.Second, why) // it lasted
	at(16*time.Second, 0, "why")
	at(17*time.Second, time.Second, "why")
	for i := range unstableFlaps - 1 {
		h.Begin(time.Duration(20+i)*time.Second, steady)
		at(time.Duration(20+i)*time.Second, 0, "<nil>")
		if again := h.End(time.Duration(20+i)*time.Second+999*time.Millisecond, why); again != 2+i {
			t.Errorf("%d in a row", again)
		}
	}
	h.Begin(30*time.Second, steady)
	at(30*time.Second, 0, "3 epochs in a row lasted less than 10s: why")
	at(40*time.Second-1, 0, "3 epochs in a row lasted less than 10s: why")
	at(40*time.Second, 0, "<nil>")
	if again := h.End(40*time.Second, why); again != 1 {
		t.Errorf("%d in a row", again)
	}
}

func TestEpochsThatEndOnPurposeAreNoFlaps(t *testing.T) {
	for _, remote := range []bool{false, true} {
		var h healthState
		for range unstableFlaps + 1 {
			h.Begin(0, steady)
			h.End(1, fmt.Errorf("read: %w", &tunnel.ResetError{Reason: tunnel.ReasonClosed, Remote: remote}))
		}
		h.Begin(2, steady)
		if err := h.Fault(3); err != nil {
			t.Errorf("closed by the peer: %t: %v", remote, err)
		}
	}
}

func TestOnlyRepeatedClosesAreFlaps(t *testing.T) {
	var h healthState
	closed := fmt.Errorf("read: %w", io.EOF)
	for n := 1; n <= maxCloses+unstableFlaps; n++ {
		h.Begin(0, steady)
		if got, want := h.End(1, closed), max(n-maxCloses, 0); got != want {
			t.Errorf("%d closes count as %d failures, want %d", n, got, want)
		}
	}

	h.Begin(0, steady)
	if got := h.End(steady, closed); got != 0 {
		t.Errorf("the close of an epoch that has lasted counts as %d failures", got)
	}
}

// Over TCP, the end of an epoch for new settings arrives as a reset without a reason.
func TestChangedOffersAreNoFlaps(t *testing.T) {
	const none = -1 // The epoch ends before the offer has arrived.
	for name, test := range map[string]struct {
		heartbeats []time.Duration
		isUnstable bool
	}{
		"many changes":             {heartbeats: []time.Duration{60, 30, 60, 30, 60, 0, 60, 0, 60, 30, 60, 30}},
		"changes in quick order":   {heartbeats: []time.Duration{60, none, none, none, 30}},
		"two failures":             {heartbeats: []time.Duration{60, 60, 30, 30, 60}},
		"three failures":           {heartbeats: []time.Duration{60, 60, 60, 60}, isUnstable: true},
		"failures between changes": {heartbeats: []time.Duration{60, 60, 30, 30, 60, 60, 30}, isUnstable: true},
		"failures in packet mode":  {heartbeats: []time.Duration{0, 0, 0, 0}, isUnstable: true},
		"failures before an offer": {heartbeats: []time.Duration{60, none, none, 60}, isUnstable: true},
	} {
		var h healthState
		for i, heartbeat := range test.heartbeats {
			if i > 0 {
				h.End(0, &tunnel.ResetError{Remote: true})
			}
			h.Begin(0, steady)
			if heartbeat != none {
				h.PeerOffered(heartbeat * time.Second)
			}
		}
		if err := h.Fault(1); (err != nil) != test.isUnstable {
			t.Errorf("%s: the fault is %v, want an unstable lane: %t", name, err, test.isUnstable)
		}
	}
}

func TestChangedOfferRevivesNoOldFailures(t *testing.T) {
	var h healthState
	for range unstableFlaps {
		h.Begin(0, steady)
		h.End(0, &tunnel.ResetError{Remote: true})
	}
	h.Begin(0, steady)
	h.PeerOffered(0)
	h.End(steady, &tunnel.ResetError{Remote: true})
	h.Begin(steady, steady)
	h.PeerOffered(time.Minute)
	if err := h.Fault(steady); err != nil {
		t.Errorf("after an epoch that has lasted, the fault is %v, want none", err)
	}
}

func TestEpochEnds(t *testing.T) {
	var h healthState
	for i := range maxEnds + 2 {
		h.Begin(1, steady)
		h.End(3, fmt.Errorf("%-400d", i))
		h.End(4, errNoEpoch) // none began
		if e := h.history(); len(e) != min(i+1, maxEnds) || e[0].Lasted != 2 || e[0].Why != fmt.Sprint(i, strings.Repeat(" ", 299)) {
			t.Fatalf("the history is %v, want at most maxEnds ends, the newest first and with its reason cut short", e)
		}
	}
}

// If the packet that closes a stopped peer's connection is lost, the lane begins another handshake on that connection.
func TestShutdownExplainsTheEndOfItsConnection(t *testing.T) {
	for later, want := range map[tunnel.Reason]tunnel.Reason{
		tunnel.ReasonLost:      tunnel.ReasonShutdown,
		tunnel.ReasonRestarted: tunnel.ReasonShutdown,
		tunnel.ReasonVersion:   tunnel.ReasonVersion,
	} {
		var h healthState
		h.Begin(time.Second, steady)
		h.End(2*time.Second, &tunnel.ResetError{Reason: tunnel.ReasonShutdown, Remote: true})
		h.End(3*time.Second, &tunnel.ResetError{Reason: later})
		if got := h.Fault(3 * time.Second); !errors.Is(got, want) {
			t.Errorf("after %q, the fault is %q, want %q", later, got, want)
		}
		h.Begin(4*time.Second, steady)
		h.End(5*time.Second, &tunnel.ResetError{Reason: later})
		if got := h.Fault(5 * time.Second); !errors.Is(got, later) {
			t.Errorf("the next epoch has ended with %q, want %q", got, later)
		}
	}
}

// However often the peer is restarted, the lane is up as soon as it is back.
func TestRestartsAreNoFlaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wires [][2]*wireEnd
		for range 2 * unstableFlaps {
			wires = append(wires, wirePair(0, 1<<16))
		}
		b := newBenchWith(t, func(i int, l *Lane) {
			if i == 1 {
				l.OnUp = func() { l.Hello.Instance[0]++ }
			}
		}, wires...)
		defer b.stop()
		for k, w := range wires {
			time.Sleep(time.Second)
			if l := b.ends[0]; l.health.Fault(l.Clock()) != nil || l.health.Epochs() != uint64(k+1) {
				t.Errorf("run %d: epoch %d, fault %v", k, l.health.Epochs(), l.health.Fault(l.Clock()))
			}
			w[1].Reset(tunnel.ReasonRestarted)
		}
	})
}

func TestOnlyAFaultyEndIsLogged(t *testing.T) {
	for cause, want := range map[error]int{
		tunnel.ReasonClosed: 0,
		&tunnel.ResetError{Reason: tunnel.ReasonShutdown, Remote: true}: 0,
		&tunnel.ResetError{Remote: true}:                                0,
		&tunnel.ResetError{Reason: tunnel.ReasonCorrupt, Remote: true}:  1,
		&tunnel.ResetError{Err: errors.New("own fault")}:                1,
		ErrSilent: 1,
	} {
		var log logtest.Buffer
		var l Lane
		l.Log = log.Logger()
		l.logEnd(fmt.Errorf("read: %w", cause), 1)
		if log.Count("epoch ended") != want {
			t.Errorf("%v: the log has %q", cause, &log)
		}
	}
}

// A lane that stalls again and again is told of once, and is not up although an
// epoch begins each time.
func TestLaneThatDoesNotHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wires [][2]*wireEnd
		for range 10 {
			wires = append(wires, wirePair(0, 1<<16))
		}
		var log logtest.Buffer
		b := newBenchWith(t, func(i int, l *Lane) {
			if i == 0 {
				l.Log = log.Logger()
			}
		}, wires...)
		l := b.ends[0]
		defer b.stop()
		for k, w := range wires[:6] {
			time.Sleep(100 * time.Millisecond)
			half := w[0].out
			half.setCut(true) // what follows the handshake vanishes
			if fault := l.health.Fault(time.Since(b.begin)); (fault != nil) != (k >= unstableFlaps) {
				t.Errorf("epoch %d: fault %v", k, fault)
			}
			b.send(0, "lost")
			time.Sleep(2100 * time.Millisecond)
		}
		if n := log.Count("level=WARN"); n != 1 || log.Count("lane is unstable") != 1 || log.Count("") != unstableFlaps {
			t.Errorf("want one line for each flap, of which only one warns that the lane is unstable:\n%s", &log)
		}
		time.Sleep(minSteadyTime)
		if fault := l.health.Fault(time.Since(b.begin)); fault != nil || l.health.Epochs() != 7 {
			t.Errorf("after an epoch that lasts: %v; %d epochs", fault, l.health.Epochs())
		}
	})
}

func TestCauseOf(t *testing.T) {
	for cause, err := range map[status.Cause]error{
		status.CauseVersion:  fmt.Errorf("x: %w: %w", tunnel.ErrProtocol, tunnel.ReasonVersion),
		status.CauseKey:      tunnel.ErrWrongKey,
		status.CauseRefused:  tunnel.ErrRefused,
		status.CauseProtocol: tunnel.ErrProtocol,
		"":                   errors.New("no answer"),
		status.CauseOlder:    &wire.VersionError{Here: wire.Versions{Min: 1, Max: 1}, There: wire.Versions{Min: 2, Max: 2}},
		status.CauseNewer:    fmt.Errorf("%w: %w", tunnel.ReasonVersion, &wire.VersionError{Here: wire.Versions{Min: 2, Max: 2}, There: wire.Versions{Min: 1, Max: 1}}),
	} {
		if got := CauseOf(&tunnel.PeerError{Peer: "p", Op: "o", Err: err}); got != cause {
			t.Errorf("%v: %q, want %q", err, got, cause)
		}
	}
	if CauseOf(nil) != "" {
		t.Error("no error has a cause")
	}
}

func TestDiscardDoesNotBlameTheSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBenchWith(t, func(int, *Lane) {}, wirePair(0, 1<<20), wirePair(0, 1<<20))
		defer b.stop()
		l := b.ends[0]
		time.Sleep(time.Second)

		l.DiscardUnsent()
		time.Sleep(time.Second)

		got := fmt.Sprintf("%+v", l.Snapshot(nil).Status)
		if !strings.Contains(got, "direct path") || strings.Contains(got, "settings") {
			t.Errorf("the lane's status is %s, want the direct path as the reason for the epoch's end", got)
		}
	})
}
