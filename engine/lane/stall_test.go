package lane

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tunnel"
)

// Where round trips are long, so is the repair of a loss: a stall is eight of them.
func TestStallGrowsWithTheRoundTrip(t *testing.T) {
	const trip = 600 * time.Millisecond
	for _, window := range []int{1 << 16, 1} { // the writer waits for word, or for room
		synctest.Test(t, func(t *testing.T) {
			w := wirePair(trip/2, window)
			w[0].setPath(tunnel.Path{RTT: trip})
			b := newBench(t, w)
			defer b.stop()
			time.Sleep(5 * time.Second)
			w[0].out.setCut(true)
			for range 2 {
				b.send(0, "lost")
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(8*w[0].Path().Timeout() - 100*time.Millisecond)
			if why := b.ends[0].health.LastError(); why != nil {
				t.Errorf("window %d: too early: %v", window, why)
			}
			time.Sleep(trip)
			if why := b.ends[0].health.LastError(); !errors.Is(why, ErrStall) {
				t.Errorf("window %d: no stall, but %v", window, why)
			}
		})
	}
}

// A trickle is a stream that takes 5 kB a second.
type trickle struct {
	Stream
	deadline time.Time
}

func (s *trickle) SetWriteDeadline(t time.Time) error {
	s.deadline = t
	return nil
}

func (s *trickle) Write(p []byte) (n int, err error) {
	for part := range slices.Chunk(p, 500) {
		if !s.deadline.IsZero() && time.Now().After(s.deadline) {
			return n, os.ErrDeadlineExceeded
		}
		if _, err := s.Stream.Write(part); err != nil {
			return n, err
		}
		n += len(part)
		time.Sleep(100 * time.Millisecond)
	}
	return n, nil
}

// A frame that takes five stalls to cross is progress: for its writer, and for the other
// end, which waits for word that is behind it.
func TestSlowFrameIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBenchWith(t, func(_ int, l *Lane) {
			open := l.Open
			l.Open = func(ctx context.Context) (Stream, error) {
				s, err := open(ctx)
				return &trickle{Stream: s}, err
			}
		}, wirePair(20*time.Millisecond, 1<<16))
		defer b.stop()
		time.Sleep(time.Second)
		b.send(0, random(50_000))
		b.send(1, "meanwhile")
		time.Sleep(time.Minute)
		for i, l := range b.ends {
			if why := l.health.LastError(); why != nil || len(b.received(i)) != 1 {
				t.Errorf("end %d got %d packets: %v", i, len(b.received(i)), why)
			}
		}
	})
}

// random returns n bytes that no frame makes shorter.
func random(n int) string {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return string(b)
}
