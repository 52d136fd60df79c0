// Package logs keeps others from harming a gateway through its log. A [Limiter] bounds how
// many lines peers, strangers and hosts can cause; a [Writer] keeps a reader that does not
// read, or a disk that does not answer, from holding up packets. Both say how many lines
// they left out.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
package logs

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Lines of one kind: Burst of them at once, and from then on one each Interval, which
// is some 2 MB a day. Chosen so that a peer's restart, or five, lose no line.
const (
	Burst    = 10
	Interval = 10 * time.Second
)

// maxKinds bounds the kinds that are told apart; all further ones are one kind. A hundred
// peers with every message that there is are fewer.
const maxKinds = 4096

// LeftOut is the key of the attribute that says how many lines like this one were left out
// before it.
const LeftOut = "left_out"

// A Limiter is a [slog.Handler] that limits the lines of each kind. Lines are of one kind
// that have the same level and message and are about the same peer, guest or server, so that
// none of them can hide another one's lines. The last line that is held back is written when
// its turn comes, with the count of the others.
type Limiter struct {
	next    slog.Handler
	subject string // of WithAttrs
	*kinds
}

// kinds are shared by a Limiter and those made from it.
type kinds struct {
	mu sync.Mutex
	of map[kind]*lines
}

type kind struct {
	level            slog.Level
	message, subject string
}

// lines are those of one kind.
type lines struct {
	rate  *rate.Limiter
	held  int          // since the last one written
	last  slog.Record  // of those
	next  slog.Handler // which it goes to
	timer *time.Timer  // for its turn
}

// NewLimiter returns a Limiter that hands lines on to next.
func NewLimiter(next slog.Handler) *Limiter {
	return &Limiter{next: next, kinds: &kinds{of: make(map[kind]*lines)}}
}

// subject returns who a line is about, if the attribute says it: a name from the
// configuration, which nobody outside chooses. A port that is a number is none.
func subject(a slog.Attr) string {
	if a.Key == "peer" || a.Key == "server" || a.Key == "port" && a.Value.Kind() == slog.KindString {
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
	s := l.lines(k)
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
	s.held, s.last, s.next = s.held+1, r.Clone(), l.next
	return nil
}

// lines returns those of a kind. mu is held.
func (k *kinds) lines(of kind) *lines {
	if k.of[of] == nil && len(k.of) >= maxKinds {
		of = kind{}
	}
	if k.of[of] == nil {
		k.of[of] = &lines{rate: rate.NewLimiter(rate.Every(Interval), Burst)}
	}
	return k.of[of]
}

// release writes the last line that was held back, if there is one.
func (s *lines) release() {
	if s.held == 0 {
		return
	}
	s.timer.Stop()
	if s.held > 1 {
		s.last.AddAttrs(slog.Int(LeftOut, s.held-1))
	}
	_ = s.next.Handle(context.Background(), s.last) // as a slog.Logger, which has nobody to tell
	*s = lines{rate: s.rate}
}

// Flush writes at once the lines that wait for their turn.
func (l *Limiter) Flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.of {
		s.release()
	}
}
