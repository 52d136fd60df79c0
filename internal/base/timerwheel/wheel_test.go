package timerwheel

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// newWheelWith returns a wheel with so many timers that stay pending. They take one slot.
func newWheelWith(timers, precision int) *Wheel {
	w := New(precision)
	for range timers {
		w.AfterFunc(maxWait, func() {})
	}
	return w
}

func TestFewTimersAreExact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for others, want := range map[int]time.Duration{maxExact - 1: time.Second, maxExact: 1024 * time.Millisecond} {
			w, fired := newWheelWith(others, 8), make(chan time.Time)
			w.AfterFunc(time.Hour, func() { fired <- time.Now() }).Reset(time.Second)
			if got := (<-fired).Sub(w.start); got != want {
				t.Errorf("beside %d others, the timer fired after %v, want %v", others, got, want)
			}
		}
	})
}

// Only pending timers count towards maxExact, however many have fired, been stopped or been reset before.
func TestTimersAreExactAgainAfterABusyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWheelWith(maxExact-1, 8)
		for range maxExact {
			w.AfterFunc(time.Second, func() {})
			w.AfterFunc(time.Hour, func() {}).Stop()
			w.AfterFunc(time.Hour, func() {}).Reset(time.Second)
		}
		time.Sleep(time.Minute)
		began, fired := time.Now(), make(chan time.Time)
		w.AfterFunc(time.Second, func() { fired <- time.Now() })
		if got := (<-fired).Sub(began); got != time.Second {
			t.Errorf("the timer fired after %v", got)
		}
	})
}

func TestSlackIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		for _, precision := range []int{8, 32} {
			fired := make(chan time.Time)
			timer := newWheelWith(maxExact, precision).AfterFunc(time.Hour, func() { fired <- time.Now() })
			for range 2000 {
				time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
				d := time.Duration(random.Int64N(1 << random.IntN(42)))
				deadline := time.Now().Add(d)
				timer.Reset(d)
				if late := (<-fired).Sub(deadline); late < 0 || late > min(d/time.Duration(precision), MaxSlack) {
					t.Fatalf("with precision %d, a wait of %v ended %v late", precision, d, late)
				}
			}
		}
	})
}

func TestTimersShareSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timers, period = 5000, 45 * time.Second
		w := newWheelWith(maxExact, 32)
		var calls atomic.Int32
		for range timers {
			w.AfterFunc(time.Minute, func() { calls.Add(1) })
			time.Sleep(period / timers)
		}
		if got, limit := countSlots(w), int(period/MaxSlack)+3; got > limit {
			t.Errorf("%d slots, want at most %d", got, limit)
		}
		time.Sleep(2 * time.Minute)
		if calls.Load() != timers || countSlots(w) != 1 {
			t.Errorf("%d calls of %d, and %d slots are left", calls.Load(), timers, countSlots(w))
		}
	})
}

func countSlots(w *Wheel) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.slots)
}

func TestStopReleasesTheSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(8)
		time.Sleep(time.Second)
		timer := w.AfterFunc(time.Second, func() { t.Error("the timer fired") })
		timer.Reset(math.MaxInt64)
		time.Sleep(time.Hour)
		first, second := timer.Stop(), timer.Stop()
		if !first || second || countSlots(w) != 0 {
			t.Errorf("Stop returned %v and %v, and left %d slots", first, second, countSlots(w))
		}
	})
}

// A function may stop and reset the timers of its own slot. If it blocks, other slots still fire.
func TestChangesWhileASlotFires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, calls, release := New(8), make(chan string, 4), make(chan struct{})
		add := func(name string) *Timer { return w.AfterFunc(time.Second, func() { calls <- name }) }
		add("first")
		stopped, moved := add("stopped"), add("moved")
		w.AfterFunc(time.Second, func() {
			stopped.Stop()
			moved.Reset(-time.Second)
			<-release
		})
		add("last")
		stopped.Reset(time.Second)
		moved.Reset(time.Second)
		time.Sleep(time.Minute)
		close(release)
		synctest.Wait()
		var got []string
		for len(calls) > 0 {
			got = append(got, <-calls)
		}
		if want := []string{"first", "moved", "last"}; !slices.Equal(got, want) {
			t.Errorf("calls %v, want %v", got, want)
		}
	})
}
