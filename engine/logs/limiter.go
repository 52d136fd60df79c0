// Package logs protects a gateway from log floods and blocked log output. A
// [Limiter] limits the lines that peers, hosts and unauthenticated clients can
// cause. A [Writer] prevents a stalled reader or disk from delaying packets.
// Both report how many lines they dropped.
package logs

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Each kind of line is limited to a burst of Burst lines and then one per
// Interval, which is about 2 MB a day. The burst is large enough to log five
// restarts of a peer in full.
const (
	Burst    = 10
	Interval = 10 * time.Second
)

// maxKinds limits the kinds of line that have their own rate limit. Further
// kinds share one. It is enough for a hundred peers that each cause every
// message.
const maxKinds = 4096

// LeftOut is the key of the attribute that says how many lines like this one were left out
// before it.
const LeftOut = "left_out"

// A Limiter is a [slog.Handler] that rate-limits each kind of line. A kind is a
// combination of level, message and subject (a peer, guest or server), so one
// subject cannot suppress another's lines. The newest suppressed line is
// written as soon as the limit allows, with a count of the others.
type Limiter struct {
	next    slog.Handler
	subject string // subject comes from the attributes passed to WithAttrs.
	*kinds
}

// kinds holds the state that a Limiter shares with the handlers derived from
// it.
type kinds struct {
	mu sync.Mutex
	of map[kind]*bucket
}

type kind struct {
	level            slog.Level
	message, subject string
}

// A bucket holds the rate limit for one kind of line.
type bucket struct {
	rate  *rate.Limiter
	held  int          // held counts the lines suppressed since the last write.
	last  slog.Record  // last is the newest suppressed line.
	next  slog.Handler // next is the handler for last.
	timer *time.Timer  // timer writes last when the limit allows it.
}

// NewLimiter returns a Limiter that hands lines on to next.
func NewLimiter(next slog.Handler) *Limiter {
	return &Limiter{next: next, kinds: &kinds{of: make(map[kind]*bucket)}}
}

// subject returns the peer, server or guest port that an attribute names, or
// "". These names come from the configuration, so an attacker cannot choose
// them. Numeric ports are ignored.
func subject(a slog.Attr) string {
	if a.Key == "peer" || a.Key == "server" || (a.Key == "port" && a.Value.Kind() == slog.KindString) {
		return a.Value.String()
	}
	return ""
}

// Enabled implements [slog.Handler].
func (l *Limiter) Enabled(ctx context.Context, level slog.Level) bool {
	return l.next.Enabled(ctx, level)
}

// WithAttrs implements [slog.Handler].
func (l *Limiter) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := &Limiter{l.next.WithAttrs(attrs), l.subject, l.kinds}
	for _, a := range attrs {
		with.subject += subject(a)
	}
	return with
}

// WithGroup implements [slog.Handler].
func (l *Limiter) WithGroup(name string) slog.Handler {
	return &Limiter{l.next.WithGroup(name), l.subject, l.kinds}
}

// Handle implements [slog.Handler]. It may keep the record's values for an Interval.
func (l *Limiter) Handle(ctx context.Context, r slog.Record) error {
	k := kind{r.Level, r.Message, l.subject}
	for a := range r.Attrs {
		k.subject += subject(a)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.bucket(k)
	if s.held == 0 {
		wait := s.rate.Reserve().Delay()
		if wait == 0 {
			return l.next.Handle(ctx, r)
		}
		s.timer = time.AfterFunc(wait, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			s.release()
		})
	}
	s.held++
	s.last = r.Clone()
	s.next = l.next
	return nil
}

// bucket returns the bucket for a kind, and creates it if necessary. The caller
// holds mu.
func (k *kinds) bucket(of kind) *bucket {
	if k.of[of] == nil && len(k.of) >= maxKinds {
		of = kind{}
	}
	if k.of[of] == nil {
		k.of[of] = &bucket{rate: rate.NewLimiter(rate.Every(Interval), Burst)}
	}
	return k.of[of]
}

// release writes the last line that was held back, if there is one.
func (s *bucket) release() {
	if s.held == 0 {
		return
	}
	s.timer.Stop()
	if s.held > 1 {
		s.last.AddAttrs(slog.Int(LeftOut, s.held-1))
	}
	_ = s.next.Handle(context.Background(), s.last) // slog.Logger ignores this error too.
	*s = bucket{rate: s.rate}
}

// Flush immediately writes the newest suppressed line of each kind.
func (l *Limiter) Flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.of {
		s.release()
	}
}
