package lane

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/logs/logtest"
	"sheaf/engine/status"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// A lane is what its epochs are, one after the other.
func TestHealth(t *testing.T) {
	var h health
	why := errors.New("why")
	at := func(now time.Duration, away time.Duration, fault string) {
		t.Helper()
		if got := h.downtime(now); got != away {
			t.Errorf("at %v: away %v, want %v", now, got, away)
		}
		if got := fmt.Sprint(h.fault(now)); got != fault {
			t.Errorf("at %v: fault %q, want %q", now, got, fault)
		}
	}
	at(0, 0, errNoEpoch.Error())
	at(3*time.Second, 3*time.Second, errNoEpoch.Error())
	for i := range flaps + 2 {
		if again := h.end(4*time.Second, why); again != i+1 { // handshakes that fail
			t.Errorf("%d in a row", again)
		}
	}
	at(5*time.Second, 5*time.Second, "why")

	h.begin(6*time.Second, minSteadyTime) // they are forgotten
	at(6*time.Second, 0, "<nil>")
	h.end(16*time.Second, why) // it lasted
	at(16*time.Second, 0, "why")
	at(17*time.Second, time.Second, "why")
	for i := range flaps - 1 {
		h.begin(time.Duration(20+i)*time.Second, minSteadyTime)
		at(time.Duration(20+i)*time.Second, 0, "<nil>")
		if again := h.end(time.Duration(20+i)*time.Second+999*time.Millisecond, why); again != 2+i {
			t.Errorf("%d in a row", again)
		}
	}
	h.begin(30*time.Second, minSteadyTime)
	at(30*time.Second, 0, "3 epochs in a row lasted less than 10s: why")
	at(40*time.Second-1, 0, "3 epochs in a row lasted less than 10s: why")
	at(40*time.Second, 0, "<nil>")
	if again := h.end(40*time.Second, why); again != 1 {
		t.Errorf("%d in a row", again)
	}
}

// However often the peer is restarted, the lane is up as soon as it is back.
func TestRestartsAreNoFlaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wires [][2]*wireEnd
		for range 2 * flaps {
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
			if l := b.ends[0]; l.health.fault(l.Clock()) != nil || l.epochs.Load() != uint64(k+1) {
				t.Errorf("run %d: epoch %d, fault %v", k, l.epochs.Load(), l.health.fault(l.Clock()))
			}
			w[1].Reset(tunnel.ReasonRestarted)
		}
	})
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
			if fault := l.health.fault(time.Since(b.begin)); (fault != nil) != (k >= flaps) {
				t.Errorf("epoch %d: fault %v", k, fault)
			}
			b.send(0, "lost")
			time.Sleep(2100 * time.Millisecond)
		}
		if n := log.Count("level=WARN"); n != 1 || log.Count("lane is unstable") != 1 || log.Count("") != flaps {
			t.Errorf("%s", &log)
		}
		time.Sleep(minSteadyTime)
		if fault := l.health.fault(time.Since(b.begin)); fault != nil || l.epochs.Load() != 7 {
			t.Errorf("after an epoch that lasts: %v; %d epochs", fault, l.epochs.Load())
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
