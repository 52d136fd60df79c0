// Package timerwheel provides cheap timers for tens of thousands of connections.
//
// The runtime's timers cost a hub much CPU time in two ways. Each one wakes the process on its own, and
// the runtime scans all timers of a thread whenever one that was reset becomes due. A [Wheel] rounds each
// deadline up to the end of a slot, and has one runtime timer for each slot in use. As in the Linux
// kernel, a longer wait gets a wider slot. While few timers are pending, as at an ordinary site, they would
// rarely share a slot, so their deadlines are not rounded.
//
// The functions of a slot run in turn on one goroutine, so one that blocks delays the rest of its slot.
package timerwheel

import (
	"math/bits"
	"sync"
	"time"
)

// MaxSlack is the width of the widest slot. It bounds the burst of work that a slot causes.
const MaxSlack = 256 * time.Millisecond

// maxExact is the number of pending timers beyond which deadlines are rounded.
const maxExact = 128

// maxWait keeps deadlines from overflowing.
const maxWait = 100 * 365 * 24 * time.Hour

// A Wheel groups timers into slots. It and its timers are safe for concurrent use.
type Wheel struct {
	start     time.Time
	precision time.Duration

	mu      sync.Mutex              // mu guards the fields below and all timers.
	slots   map[time.Duration]*slot // slots has those that are not due yet, by their end.
	pending int                     // pending counts the timers in all slots.
}

// A slot holds the timers that fire together, in the order in which they were set.
type slot struct {
	end   time.Duration // end counts from the wheel's start.
	alarm *time.Timer
	root  Timer // root is the sentinel of a circular list.
}

// A Timer calls a function once after each Reset.
type Timer struct {
	wheel      *Wheel
	f          func()
	slot       *slot // slot is nil unless the timer is pending.
	prev, next *Timer
}

// New returns a wheel on which a wait of d never ends early, and is lengthened by less than both
// d/precision and [MaxSlack].
func New(precision int) *Wheel {
	return &Wheel{start: time.Now(), precision: time.Duration(precision), slots: make(map[time.Duration]*slot)}
}

// AfterFunc is like [time.AfterFunc].
func (w *Wheel) AfterFunc(d time.Duration, f func()) *Timer {
	t := &Timer{wheel: w, f: f}
	t.Reset(d)
	return t
}

// slotEnd returns when a wait of d ends. The widths are powers of two, so that slots of different
// widths end together. The caller holds mu.
func (w *Wheel) slotEnd(now, d time.Duration) time.Duration {
	deadline := now + min(max(d, 0), maxWait)
	slack := min(d/w.precision, MaxSlack)
	if w.pending <= maxExact || slack < time.Millisecond {
		return deadline
	}
	width := time.Millisecond << (bits.Len64(uint64(slack.Milliseconds())) - 1)
	return (deadline + width - 1).Truncate(width)
}

// fire calls the functions of a slot. Each timer can still be stopped until its turn.
func (w *Wheel) fire(s *slot) {
	w.mu.Lock()
	w.retire(s)
	for s.root.next != &s.root {
		t := s.root.next
		t.unlink()
		w.mu.Unlock()
		t.f()
		w.mu.Lock()
	}
	w.mu.Unlock()
}

// retire keeps further timers from joining a slot. The caller holds mu.
func (w *Wheel) retire(s *slot) {
	if w.slots[s.end] == s {
		delete(w.slots, s.end)
		s.alarm.Stop()
	}
}

// Reset makes the timer fire after d, in place of any call that is pending.
func (t *Timer) Reset(d time.Duration) {
	w := t.wheel
	w.mu.Lock()
	defer w.mu.Unlock()
	t.unlink()
	w.pending++
	now := time.Since(w.start)
	end := w.slotEnd(now, d)
	s := w.slots[end]
	if s == nil {
		s = w.addSlot(now, end)
	}
	t.slot = s
	t.prev = s.root.prev
	t.next = &s.root
	t.prev.next, t.next.prev = t, t
}

// addSlot creates an empty slot. The caller holds mu.
func (w *Wheel) addSlot(now, end time.Duration) *slot {
	s := &slot{end: end}
	s.root.prev = &s.root
	s.root.next = &s.root
	s.alarm = time.AfterFunc(end-now, func() { w.fire(s) })
	w.slots[end] = s
	return s
}

// Stop cancels a pending call, and reports whether there was one. It does not wait for a call that has begun.
func (t *Timer) Stop() bool {
	t.wheel.mu.Lock()
	defer t.wheel.mu.Unlock()
	wasPending := t.slot != nil
	t.unlink()
	return wasPending
}

// unlink removes the timer from its slot, if it has one. The caller holds the wheel's lock.
func (t *Timer) unlink() {
	s := t.slot
	if s == nil {
		return
	}
	t.prev.next, t.next.prev = t.next, t.prev
	t.slot = nil
	t.prev = nil
	t.next = nil
	t.wheel.pending--
	if s.root.next == &s.root {
		t.wheel.retire(s)
	}
}
