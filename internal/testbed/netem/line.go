package netem

import (
	"context"
	"math/rand/v2"
	"time"
)

// A Line delivers the packets of a [Queue] when they are due. Inside a [testing/synctest] bubble it
// runs in virtual time.
type Line struct {
	queue    *Queue
	inFlight chan arrival
}

type arrival struct {
	at      time.Time
	deliver func()
}

// NewLine returns a line that delivers packets until ctx is cancelled. It holds maxInFlight packets
// besides the next one to arrive, and drops further ones.
func NewLine(ctx context.Context, random *rand.Rand, maxInFlight int) *Line {
	l := &Line{queue: NewQueue(random), inFlight: make(chan arrival, maxInFlight)}
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case a := <-l.inFlight:
				if sleep(ctx, time.Until(a.at)) {
					a.deliver()
				}
			}
		}
	}()
	return l
}

// Send is like [Queue.Send], and calls deliver on the line's goroutine when the packet arrives.
// The caller must serialise calls to Send.
func (l *Line) Send(link Link, size int, deliver func()) (time.Duration, error) {
	if len(l.inFlight) == cap(l.inFlight) {
		return 0, ErrFull
	}
	now := time.Now()
	delay, err := l.queue.Send(link, now, size)
	if err == nil {
		l.inFlight <- arrival{now.Add(delay), deliver}
	}
	return delay, err
}

// sleep waits for d, and reports false if ctx is cancelled first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
