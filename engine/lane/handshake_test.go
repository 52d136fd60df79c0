package lane

import (
	"context"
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

// A deaf stream takes nothing any more, and can still be read.
type deaf struct{ Stream }

var errDeaf = &tunnel.ResetError{Reason: tunnel.ReasonClosed, Remote: true}

func (deaf) Write([]byte) (int, error) { return 0, errDeaf }

// A peer that declined the lane before this end's Hello came has left its own: it says
// why. Where it does not, the write's error stands.
func TestHandshakeDeclinedFirst(t *testing.T) {
	own := helloOf(2, 3)
	for name, test := range map[string]struct {
		says []byte
		want string
	}{
		"newer":   {wire.AppendHello(nil, helloOf(4, 7)), "versions 2 to 3 here, 4 to 7 there"},
		"garbage": {[]byte("GET / HTTP/1.1\r\n"), "not a sheaf gateway"},
		"same":    {wire.AppendHello(nil, own), errDeaf.Error()},
		"nothing": {nil, errDeaf.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			w := wirePair(0, 1<<16)
			if _, err := w[1].Write(test.says); err != nil {
				t.Fatal(err)
			}
			_ = w[1].Decline(nil)
			if _, _, err := handshake(deaf{w[0]}, own); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q", err, test.want)
			}
		})
	}
}

// What a peer says in place of a Hello that agrees is told as what it is.
func TestHandshake(t *testing.T) {
	own := helloOf(2, 3)
	narrow := own
	narrow.Limits.Flows = 0
	for name, test := range map[string]struct {
		says     []byte
		closes   bool
		declines error         // why it closes
		after    time.Duration // how long it takes to tell
		want     error         // nil for agreement
		told     tunnel.Reason // what the peer is told
		cause    status.Cause
		text     string
	}{
		"same":                      {says: wire.AppendHello(nil, own)},
		"one in common":             {says: wire.AppendHello(nil, helloOf(3, 9))},
		"newer":                     {says: wire.AppendHello(nil, helloOf(4, 7)), told: tunnel.ReasonVersion, want: tunnel.ReasonVersion, cause: status.CauseOlder, text: "versions 2 to 3 here, 4 to 7 there"},
		"impossible":                {says: wire.AppendHello(nil, helloOf(3, 2)), told: tunnel.ReasonProtocol, want: wire.ErrHello, cause: status.CauseProtocol, text: "versions 3 to 2"},
		"limit":                     {says: wire.AppendHello(nil, narrow), told: tunnel.ReasonLimit, want: wire.ErrHello, cause: status.CauseLimit, text: "limit of flows is 0"},
		"garbage":                   {says: []byte("GET / HTTP/1.1\r\nHost: example\r\n\r\n"), told: tunnel.ReasonProtocol, want: ErrPeer, cause: status.CauseProtocol, text: "not a sheaf gateway"},
		"a bit of garbage":          {says: []byte("GE"), told: tunnel.ReasonProtocol, want: ErrPeer, cause: status.CauseProtocol, text: "not a sheaf gateway"},
		"nothing, closed":           {closes: true, want: ErrNoHello, cause: status.CauseVersion, text: "may run another version"},
		"nothing, for the version":  {closes: true, declines: tunnel.ReasonVersion, told: tunnel.ReasonVersion, want: wire.ErrHello, cause: status.CauseVersion, text: "no common version"},
		"nothing, for a limit":      {closes: true, declines: tunnel.ReasonLimit, told: tunnel.ReasonLimit, want: wire.ErrHello, cause: status.CauseLimit, text: "limit exceeded"},
		"nothing, for our nonsense": {closes: true, declines: tunnel.ReasonProtocol, told: tunnel.ReasonProtocol, want: wire.ErrHello, cause: status.CauseProtocol, text: "protocol violation"},
		"half, closed":              {says: wire.AppendHello(nil, own)[:9], closes: true, want: ErrNoHello, cause: status.CauseVersion, text: "may run another version"},
		"half":                      {says: wire.AppendHello(nil, own)[:27], after: minHelloTimeout, told: tunnel.ReasonStalled, want: ErrSilent, text: "timed out"},
		"silence":                   {after: minHelloTimeout, told: tunnel.ReasonStalled, want: ErrSilent, text: "timed out"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := wirePair(0, 1<<16)
				if _, err := w[1].Write(test.says); err != nil {
					t.Fatal(err)
				}
				if test.closes {
					_ = w[1].Decline(test.declines)
				}
				begin := time.Now()
				_, _, err := handshake(w[0], own)
				if told, _ := errors.AsType[tunnel.Reason](err); err != nil && told != test.told {
					t.Errorf("the peer is to be told of %q", told)
				}
				if (err == nil) != (test.want == nil) || test.want != nil && !errors.Is(err, test.want) {
					t.Fatalf("error %v", err)
				}
				if took := time.Since(begin); took != test.after {
					t.Errorf("told after %v", took)
				}
				if err != nil && (!strings.Contains(err.Error(), test.text) || CauseOf(err) != test.cause) {
					t.Errorf("%q, cause %q", err, CauseOf(err))
				}
				var said [wire.HelloLen]byte
				if _, err := io.ReadFull(w[1], said[:]); err != nil || string(said[:]) != string(wire.AppendHello(nil, own)) {
					t.Errorf("the peer reads %x, %v", said, err)
				}
			})
		})
	}
}

// A reset in place of a Hello points to another version only if it has no reason.
func TestHandshakeReset(t *testing.T) {
	for _, test := range []struct {
		reset *tunnel.ResetError
		cause status.Cause
		text  string
	}{
		{&tunnel.ResetError{Reason: tunnel.ReasonUnknown, Remote: true}, status.CauseVersion, "may run another version"},
		{&tunnel.ResetError{Reason: tunnel.ReasonShutdown, Remote: true}, "", "the gateway is shutting down"},
		{&tunnel.ResetError{Reason: tunnel.ReasonCorrupt}, "", "digest"},
	} {
		err := noHello(&tunnel.PeerError{Peer: "x", Op: "read", Err: test.reset})
		if !strings.Contains(err.Error(), test.text) || CauseOf(err) != test.cause {
			t.Errorf("%v became %q, cause %q", test.reset, err, CauseOf(err))
		}
	}
}

// Two ends that do not agree say so once each, decline every lane so that the
// other end can say so too, and carry traffic as soon as they agree.
func TestVersionMismatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wires [][2]*wireEnd
		for range 20 {
			wires = append(wires, wirePair(20*time.Millisecond, 1<<16))
		}
		var logs [2]logtest.Buffer
		b := newBenchWith(t, func(i int, l *Lane) {
			l.Hello, l.Log = helloOf(uint8(1+i), uint8(1+i)), logs[i].Logger()
		}, wires...)
		defer b.stop()
		time.Sleep(5 * time.Second)
		now := time.Since(b.begin)
		for i, l := range b.ends {
			want := fmt.Sprintf("versions %d to %d here, %d to %d there", 1+i, 1+i, 2-i, 2-i)
			if logs[i].Count("level=WARN") != 1 || logs[i].Count(want) != 1 || logs[i].Count("") != 1 {
				t.Errorf("end %d says\n%s", i, &logs[i])
			}
			if fault := l.health.Fault(now); fault == nil || !strings.Contains(fault.Error(), want) || l.health.Epochs() != 0 || l.health.Downtime(now) != now {
				t.Errorf("end %d: fault %v, %d epochs, away %v", i, fault, l.health.Epochs(), l.health.Downtime(now))
			}
			for k, w := range wires {
				w[i].out.mu.Lock()
				told := w[i].out.told
				w[i].out.mu.Unlock()
				if !w[i].declined.Load() || !errors.Is(told, tunnel.ReasonVersion) {
					t.Errorf("end %d does not decline lane %d for its version, but for %v", i, k, told)
				}
			}
		}
	})
}

func TestMissingHelloIsAMismatchOnlyIfItPersists(t *testing.T) {
	for closed, warnings := range map[int]int{unstableFlaps - 1: 0, unstableFlaps: 1} {
		synctest.Test(t, func(t *testing.T) {
			var log logtest.Buffer
			b := newBenchWith(t, func(i int, l *Lane) {
				if i != 0 {
					return
				}
				open, left := l.Open, closed
				l.Log, l.Open = log.Logger(), func(ctx context.Context) (Stream, error) {
					left--
					if left < 0 {
						return open(ctx)
					}
					w := wirePair(0, 1<<16)
					return w[0], w[1].Decline(nil)
				}
			}, wirePair(0, 1<<16))
			defer b.stop()
			time.Sleep(time.Second)
			if log.Count("level=WARN") != warnings || log.Count("is incompatible") != warnings || b.ends[0].health.Epochs() != 1 {
				t.Errorf("after %d lanes without a Hello, the log is\n%s", closed, &log)
			}
		})
	}
}

// The one of the two that is upgraded is heard of at once.
func TestAgreementAfterAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := wirePair(0, 1<<16)
		if _, err := w[1].Write(wire.AppendHello(nil, helloOf(200, 200))); err != nil {
			t.Fatal(err)
		}
		var log logtest.Buffer
		b := newBenchWith(t, func(i int, l *Lane) {
			if i == 0 {
				l.Log = log.Logger()
				_, _, err := handshake(w[0], l.Hello)
				l.Mismatch.record(err)
			}
		}, wirePair(0, 1<<16))
		defer b.stop()
		time.Sleep(time.Second)
		b.send(0, "after")
		time.Sleep(time.Second)
		if got := fmt.Sprint(b.received(1)); got != "[after]" || log.Count("compatible again") != 1 {
			t.Errorf("arrived: %s; log\n%s", got, &log)
		}
		if fault := b.ends[0].health.Fault(time.Since(b.begin)); fault != nil {
			t.Errorf("the lane's fault is %v, want none", fault)
		}
	})
}

// A disagreement is told once, and again when it is another one.
func TestMismatch(t *testing.T) {
	older := &wire.VersionError{Here: wire.Versions{Min: 2, Max: 2}, There: wire.Versions{Min: 1, Max: 1}}
	newer := &wire.VersionError{Here: wire.Versions{Min: 2, Max: 2}, There: wire.Versions{Min: 3, Max: 3}}
	var d Mismatch
	for i, step := range []struct {
		err   error
		isNew bool
	}{{ErrNoHello, true}, {ErrNoHello, false}, {older, true}, {ErrNoHello, false}, {older, false}, {newer, true}} {
		if got := d.record(step.err); got != step.isNew {
			t.Errorf("step %d, %v: isNew %v", i, step.err, got)
		}
	}
	if d.Err() != newer || !d.resolve() || d.resolve() || d.Err() != nil || !d.record(newer) {
		t.Error("settled otherwise")
	}
}

func helloOf(from, to uint8) wire.Hello {
	return wire.Hello{Min: from, Max: to, Limits: wire.DefaultLimits}
}
