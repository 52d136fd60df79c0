package tunnel

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/internal/testbed/memnet"
)

func TestDismissedPeerLearnsWhyAndReturns(t *testing.T) {
	for _, carrier := range []Carrier{QUIC, TLS, Plain} {
		runInMemory(t, carrier.String(), func(t *testing.T, n *memnet.Network) {
			var verdict atomic.Pointer[Deferral]
			p := newPair(t, n, []Carrier{carrier}, func(_, b *Config) { b.Admit = func(*Peer) *Deferral { return verdict.Load() } })
			a, _ := p.lanes(t, ClassMessages)
			draining, full := Deferral{ReasonDraining, time.Second}, Deferral{ReasonFull, 2 * time.Second}
			verdict.Store(&draining)
			p.toA.Dismiss(draining)
			if reset := wantReset(t, a); carrier == QUIC && reset.Reason != ReasonDraining {
				t.Errorf("the lane ended with %v", reset)
			}
			keepLane(t, p.toB, ClassMessages)
			for _, want := range []Deferral{draining, full} {
				verdict.Store(&want)
				eventually(t, want.Error(), func() bool {
					s := p.toB.Status()
					got, ok := errors.AsType[*Deferral](s.LastError)
					return ok && *got == want && s.Deferred == want.Reason && s.State == StateRefused && !s.NextAttempt.IsZero()
				})
			}
			if s := p.toA.Status(); s.Connected || !errors.Is(s.LastError, ReasonFull) {
				t.Errorf("the listener reports %+v", s)
			}
			verdict.Store(nil)
			eventually(t, "the peer returns", func() bool {
				s := p.toB.Status()
				return s.Connected && s.Deferred == ReasonUnknown
			})
		})
	}
}

// A slowClose is a connection whose close has not reached the network yet.
type slowClose struct {
	connection
	reasons chan error
}

func (c slowClose) close(why error) { c.reasons <- why }

// A dismissed site opens its next lane at once, and that may arrive before the connection is closed.
func TestLateLaneKeepsTheReasonForClosing(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		_, lane := p.lanes(t, ClassMessages)
		c, draining := slowClose{lane.conn, make(chan error, 2)}, &Deferral{ReasonDraining, time.Second}

		p.toA.mu.Lock()
		p.toA.conns.disconnect(c, &ResetError{Reason: draining.Reason, Err: draining})
		refusal := p.toA.gate.check(c, header{class: ClassMessages, epoch: lane.epoch + 1})
		p.toA.conns.disconnect(c, &ResetError{Reason: ReasonSuperseded})
		p.toA.mu.Unlock()
		p.b.Close()

		if reasonOf(refusal) != ReasonDraining {
			t.Errorf("the lane is refused with %v", refusal)
		}
		if len(c.reasons) != 1 || !errors.Is(<-c.reasons, draining) {
			t.Error("the connection was not closed once, with the deferral")
		}
	})
}

func TestRetryTimeIsBounded(t *testing.T) {
	for sent, want := range map[time.Duration]time.Duration{
		-time.Hour: time.Second, 0: time.Second, time.Second: time.Second, time.Minute: time.Minute,
		time.Hour: time.Hour, time.Hour + time.Second: time.Hour, 1 << 62: time.Hour,
	} {
		d := &Deferral{ReasonFull, sent}
		overQUIC := parseDeferral(&quic.ApplicationError{ErrorMessage: closePhrase(d)})
		overTCP, _ := errors.AsType[*Deferral](readRefusal(bytes.NewReader(appendRetryAfter(nil, d)), d.Reason))
		if overQUIC.RetryAfter != want || overTCP.RetryAfter != want {
			t.Errorf("%v arrives as %v and %v, want %v", sent, overQUIC.RetryAfter, overTCP.RetryAfter, want)
		}
	}
}

func FuzzDeferral(f *testing.F) {
	for _, seed := range []string{"", "\x00\x00", "\xff\xff", "retry-after=0", "retry-after=3601", "retry-after=65536", "retry-after=-1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		overTCP, _ := errors.AsType[*Deferral](readRefusal(bytes.NewBufferString(text), ReasonFull))
		for _, d := range []*Deferral{overTCP, parseDeferral(&quic.ApplicationError{ErrorMessage: text})} {
			if d != nil && (d.RetryAfter < minRetryAfter || d.RetryAfter > maxRetryAfter) {
				t.Errorf("%q asks for a pause of %v", text, d.RetryAfter)
			}
		}
	})
}

func TestPeerThatIsShutDownStaysAway(t *testing.T) {
	for _, carrier := range []Carrier{QUIC, TLS, Plain} {
		runInMemory(t, carrier.String(), func(t *testing.T, n *memnet.Network) {
			p := newPair(t, n, []Carrier{carrier}, nil)
			a, _ := p.lanes(t, ClassMessages)
			p.toA.Shutdown()
			if _, err := p.toA.Lane(t.Context(), ClassMessages); !errors.Is(err, ErrClosed) {
				t.Errorf("the next lane fails with %v", err)
			}
			if _, err := a.Read(make([]byte, 1)); err == nil {
				t.Error("the lane goes on")
			}
			keepLane(t, p.toB, ClassMessages)
			eventually(t, "the peer has tried twice", func() bool { return p.toB.Status().Attempts >= 2 })
			if p.toA.Status().Connected {
				t.Error("the peer has connected again")
			}
		})
	}
}
