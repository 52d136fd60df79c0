//go:build linux

package vhostuser

import (
	"runtime/debug"
	"sync"

	"sheaf/netstack/virtio"
)

// A Ring gives a Device access to one queue between Start and Stop. Only one goroutine at a time may call Do and
// Wait. Both adapt automatically if the front end remaps the memory or replaces an eventfd.
type Ring struct {
	direction Direction
	lossless  bool        // whether the guest's buffers wait while the ring is disabled
	failed    func(error) // reports a guest error without blocking

	mu      sync.Mutex
	queue   *virtio.Queue
	memory  *memory // the mapping that queue points into
	kick    *event
	call    *event // nil if the driver wants no interrupts
	enabled bool
	stopped bool
	fault   bool // set when a guest error has made queue unusable
	// newlyDisabled is set if the front end has disabled the ring since the last Do or Wait.
	newlyDisabled bool
}

// Do calls f with the ring's queue, publishes the buffers that f completed, and interrupts the guest if its driver
// asked for that. f must not block or retain the queue. An error from f counts as a guest error, and stops all
// rings of the device. Do returns ErrStopped if the ring is stopped for any reason. While the front end has the
// ring disabled, Do returns ErrDisabled without calling f.
func (r *Ring) Do(f func(*virtio.Queue) error) error {
	call, err := r.do(f)
	if call != nil {
		call.signal()
	}
	return err
}

func (r *Ring) do(f func(*virtio.Queue) error) (call *event, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.alive(); err != nil {
		return nil, err
	}
	r.newlyDisabled = false
	if !r.enabled {
		return nil, ErrDisabled
	}
	return r.use(f)
}

// use runs f as Do does, even if the ring is disabled. The ring must not be stopped. The caller must hold r.mu,
// and must signal call after unlocking if it is not nil.
func (r *Ring) use(f func(*virtio.Queue) error) (call *event, err error) {
	interrupt, err := r.guarded(f)
	if err != nil {
		r.fault = true
		r.failed(err)
		return nil, ErrStopped
	}
	if interrupt {
		return r.call, nil
	}
	return nil, nil
}

// guarded calls f and publishes the completed buffers. It returns a page fault in guest memory as an error.
func (r *Ring) guarded(f func(*virtio.Queue) error) (interrupt bool, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer r.memory.recoverFault(&err)
	if err := f(r.queue); err != nil {
		return false, err
	}
	return r.queue.Publish(), nil
}

// Wait blocks until the driver may have added buffers, or the front end has disabled the ring, since the last Do.
// It returns ErrStopped if the ring is stopped. If the last Do found the ring disabled, Wait keeps waiting and
// discards whatever the guest sends ("Ring states" in the protocol), unless the device has Offer.Resume.
func (r *Ring) Wait() error {
	for {
		w, err := r.arm()
		if w.call != nil {
			w.call.signal()
		}
		switch {
		case err != nil:
			return err
		case w.newlyDisabled, w.more && w.enabled:
			return nil
		case w.more:
			continue
		}
		w.kick.wait()
		if w.enabled {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.alive()
		}
	}
}

// A waitState is a snapshot of the ring that tells Wait what to do after unlocking.
type waitState struct {
	kick, call    *event // Wait signals call, unless it is nil, and then waits on kick.
	enabled, more bool   // more means that buffers are already available, so Wait must not block.
	newlyDisabled bool   // newlyDisabled means that Wait must return, so that its caller learns of the change.
}

// arm asks the driver for a kick. If the ring is disabled, it first discards what the guest has sent.
func (r *Ring) arm() (w waitState, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.alive(); err != nil {
		return waitState{}, err
	}
	w = waitState{kick: r.kick, enabled: r.enabled, newlyDisabled: r.newlyDisabled}
	r.newlyDisabled = false
	if !r.enabled && (r.direction == ToGuest || r.lossless) {
		return w, nil
	}
	w.call, err = r.use(func(q *virtio.Queue) error {
		if !r.enabled {
			if err := discard(q); err != nil {
				return err
			}
		}
		w.more = q.Arm()
		return nil
	})
	return w, err
}

// discardAtOnce limits the buffers discarded while holding the ring's lock to a few microseconds of work.
const discardAtOnce = 64

func discard(q *virtio.Queue) error {
	for range discardAtOnce {
		if _, ok, err := q.Take(nil, nil); !ok || err != nil {
			return err
		}
	}
	return nil
}

// alive returns ErrStopped if the ring is stopped or has failed. The caller must hold r.mu.
func (r *Ring) alive() error {
	if r.stopped || r.fault {
		return ErrStopped
	}
	return nil
}

// The session calls the methods below in response to the front end's messages.

// stop stops the ring, unblocks Wait and returns the index of the next buffer. It also reports a guest error.
func (r *Ring) stop() (base uint16, hasFailed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	r.kick.interrupt()
	return r.queue.Base(), r.fault
}

// enable enables or disables the ring, and wakes Wait so that it sees the change.
func (r *Ring) enable(on bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.enabled && !on {
		r.newlyDisabled = true
	}
	r.enabled = on
	r.kick.interrupt()
}

// move switches the ring to queue q in a new mapping of guest memory.
func (r *Ring) move(q *virtio.Queue, m *memory) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = q
	r.memory = m
	r.kick.interrupt() // Wake Wait to arm the new queue, which may already be past the old event index.
}

// rewire replaces the ring's eventfds. It signals the new call eventfd, in case the guest missed an earlier
// interrupt.
func (r *Ring) rewire(kick, call *event) {
	r.mu.Lock()
	old := r.kick
	r.kick = kick
	r.call = call
	r.mu.Unlock()
	old.interrupt()
	if call != nil {
		call.signal()
	}
}
