package lane

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/internal/status"
	"sheaf/tunnel"
)

// A health says how a lane is, by what its epochs did: a connection on which the
// two ends do not understand each other, or on which nothing gets through, leads
// nowhere. Its zero value is the health of a lane that never had an epoch. Times
// are the gateway's clock.
type health struct {
	down atomic.Int64 // since when no epoch runs, or running

	mu    sync.Mutex
	began time.Duration     // when the last epoch began
	short int               // epochs in a row that did not last
	fails int               // attempts in a row at the next one that failed
	ended error             // why the last epoch or attempt ended
	ends  []status.EpochEnd // the last maxEnds, newest first; replaced, never changed
}

// maxEnds is how many of them a lane remembers.
const maxEnds = 8

// running is in place of the time since when no epoch runs.
const running = -1

const (
	// steady is how long an epoch must last for the ones before it to be forgotten.
	// Chosen, not measured: five times the default stall, so that a lane on which
	// nothing gets through never seems to hold.
	steady = 10 * time.Second
	// flaps is how many epochs in a row that do not last make a lane that does not
	// hold. Only those with one run of the peer count.
	flaps = 3
)

// errNoEpoch is what is wrong with a lane that never had an epoch.
var errNoEpoch = errors.New("no epoch has begun yet")

// begin notes that an epoch begins.
func (h *health) begin(now time.Duration) {
	h.mu.Lock()
	h.began, h.fails = now, 0
	h.mu.Unlock()
	h.down.Store(running)
}

// restarted notes that the peer is another run than before: that the epochs with the
// last one ended says nothing about the lane.
func (h *health) peerRestarted() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.short = 0
}

// end notes why an epoch ended, or did not begin, and returns how many in a row
// went the same way.
func (h *health) end(now time.Duration, why error) (again int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = why
	if !h.isRunning() {
		h.fails++
		return h.fails
	}
	if now-h.began >= steady {
		h.short = 0
	}
	h.short++
	end := status.EpochEnd{At: time.Now(), Lasted: now - h.began, Why: fmt.Sprintf("%.300v", why)}
	h.ends = append([]status.EpochEnd{end}, h.ends[:min(len(h.ends), maxEnds-1)]...)
	h.down.Store(int64(now))
	return h.short
}

// isRunning reports whether there is an epoch.
func (h *health) isRunning() bool { return h.down.Load() == running }

// away returns for how long there has been no epoch; 0 while there is one.
func (h *health) downtime(now time.Duration) time.Duration {
	if since := h.down.Load(); since != running {
		return now - time.Duration(since)
	}
	return 0
}

// fault returns what is wrong with the lane now, or nil: no epoch runs, or one
// that has not lasted longer than the ones before it.
func (h *health) fault(now time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !h.isRunning() && h.ended == nil:
		return errNoEpoch
	case !h.isRunning():
		return h.ended
	case h.short >= flaps && now-h.began < steady:
		return fmt.Errorf("%d epochs in a row did not last for %v: %w", h.short, steady, h.ended)
	}
	return nil
}

// last returns why the last epoch ended, or nil.
func (h *health) lastError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ended
}

// history returns how the last epochs ended, to be read only.
func (h *health) history() []status.EpochEnd {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ends
}

// frameReason says what the peer is to be told of its frame that was not taken.
func frameReason(err error) tunnel.Reason {
	switch {
	case errors.Is(err, aggregate.ErrDigest):
		return tunnel.ReasonCorrupt
	case errors.Is(err, aggregate.ErrLimit):
		return tunnel.ReasonLimit
	}
	return tunnel.ReasonMalformed
}
