package lane

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/status"
)

const (
	// flaps is how many short epochs in a row, with one run of the peer, make a lane unstable.
	flaps = 3
	// maxEnds is how many ended epochs a lane remembers.
	maxEnds = 8
	// up is the value of health.downSince while the lane can carry packets.
	up = -1
)

var (
	errNoEpoch    = errors.New("not connected yet")
	errPeerSilent = errors.New("the peer is not responding")
)

// health tracks whether a lane works. A connection alone does not show that: the peer may
// be incompatible or silent, or every epoch may stall. The zero value has had no epoch.
type health struct {
	downSince atomic.Int64 // downSince is read for every packet, so it needs no lock.

	mu       sync.Mutex
	running  bool
	began    time.Duration     // began is when the latest epoch began.
	steady   time.Duration     // steady is how long it must last to count as healthy.
	short    int               // short counts consecutive epochs that did not.
	failures int               // failures counts consecutive failed handshakes.
	ended    error             // ended is why the last epoch or handshake ended.
	ends     []status.EpochEnd // ends is newest first. It is replaced and never modified.
}

func (h *health) begin(now, steady time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running, h.began, h.steady, h.failures = true, now, steady, 0
	h.downSince.Store(up)
}

// setSilent records whether the peer of the running epoch has stopped responding. It
// reports whether the peer has just come back.
func (h *health) setSilent(now time.Duration, silent bool) (recovered bool) {
	if silent {
		h.downSince.CompareAndSwap(up, int64(now))
		return false
	}
	return h.isDown() && h.downSince.Swap(up) != up
}

// peerRestarted discounts the earlier epochs, whose ends say nothing about the lane.
func (h *health) peerRestarted() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.short = 0
}

// end records why an epoch or handshake ended, and returns how many have failed in a row.
func (h *health) end(now time.Duration, cause error) (repeats int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = cause
	if !h.running {
		h.failures++
		return h.failures
	}
	if now-h.began >= h.steady {
		h.short = 0
	}
	h.short++
	end := status.EpochEnd{At: time.Now(), Lasted: now - h.began, Why: fmt.Sprintf("%.300v", cause)}
	h.ends = append([]status.EpochEnd{end}, h.ends[:min(len(h.ends), maxEnds-1)]...)
	h.running = false
	h.downSince.Store(int64(now))
	return h.short
}

func (h *health) isDown() bool { return h.downSince.Load() != up }

// downtime returns how long the lane has had no epoch, or a silent peer.
func (h *health) downtime(now time.Duration) time.Duration {
	if since := h.downSince.Load(); since != up {
		return now - time.Duration(since)
	}
	return 0
}

// fault returns what is wrong with the lane's epochs, or nil.
func (h *health) fault(now time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !h.running:
		return cmp.Or(h.ended, errNoEpoch)
	case h.short >= flaps && now-h.began < h.steady:
		return fmt.Errorf("%d epochs in a row lasted less than %v: %w", h.short, h.steady.Round(time.Second), h.ended)
	}
	return nil
}

func (h *health) lastError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ended
}

// history returns how the last epochs ended. The caller must not modify the result.
func (h *health) history() []status.EpochEnd {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ends
}
