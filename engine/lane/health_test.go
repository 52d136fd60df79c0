package lane

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/wire"
	"sheaf/internal/testbed/logtest"
	"sheaf/tunnel"
)

// However often the peer is restarted, the lane is up as soon as it is back.
func TestRestartsAreNoFlaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wires [][2]*wireEnd
		for range 2 * Flaps {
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
			if fault := l.health.Fault(time.Since(b.begin)); (fault != nil) != (k >= Flaps) {
				t.Errorf("epoch %d: fault %v", k, fault)
			}
			b.send(0, "lost")
			time.Sleep(2100 * time.Millisecond)
		}
		if n := log.Count("level=WARN"); n != 1 || log.Count("lane is unstable") != 1 || log.Count("") != Flaps {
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
