package lane

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/status"
	"sheaf/tunnel"
)

const (
	// unstableFlaps is how many short epochs in a row, with one run of the peer, make a lane unstable.
	unstableFlaps = 3
	// maxCloses is how many short epochs in a row the peer may close without a reason, as a hub does over TCP while it
	// shrinks a site's tables. Further ones count as failures, because a proxy on the path can close them too.
	maxCloses = 6
	// maxEnds is how many ended epochs a lane remembers.
	maxEnds = 8
	// up is the value of healthState.downSince while the lane can carry packets.
	up = -1
)

var errNoEpoch = errors.New("not connected yet")

// healthState tracks whether a lane works. A connection alone does not show that: the peer may
// be incompatible or silent, or every epoch may stall. The zero value has had no epoch.
type healthState struct {
	downSince atomic.Int64 // downSince is read for every packet, so it needs no lock.
	epochs    atomic.Uint64

	mu       sync.Mutex
	running  bool
	began    time.Duration     // began is when the latest epoch began.
	steady   time.Duration     // steady is how long it must last to count as healthy.
	short    int               // short counts consecutive epochs that did not.
	closes   int               // closes counts the short epochs that the peer has closed without a reason.
	failures int               // failures counts consecutive failed handshakes.
	ended    error             // ended is why the last epoch or handshake ended.
	ends     []status.EpochEnd // ends is newest first. It is replaced and never modified.

	// heartbeat is that of the peer's last offer of split mode, and shortAtOffer is the value that short had then.
	heartbeat    time.Duration
	shortAtOffer int
}

// Begin records the start of an epoch, which counts as healthy once it has lasted for steady.
func (h *healthState) Begin(now, steady time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running = true
	h.began = now
	h.steady = steady
	h.failures = 0
	h.epochs.Add(1)
	h.downSince.Store(up)
}

// Epochs returns how many epochs have begun.
func (h *healthState) Epochs() uint64 { return h.epochs.Load() }

// SetSilent records whether the peer of the running epoch has stopped responding. It
// reports whether the peer has just come back.
func (h *healthState) SetSilent(now time.Duration, silent bool) (recovered bool) {
	if silent {
		h.downSince.CompareAndSwap(up, int64(now))
		return false
	}
	return h.IsDown() && h.downSince.Swap(up) != up
}

// PeerRestarted discounts the earlier epochs, whose ends say nothing about the lane.
func (h *healthState) PeerRestarted() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetShortEpochs()
}

// forgetShortEpochs begins the counts again. The caller holds mu.
func (h *healthState) forgetShortEpochs() {
	h.short = 0
	h.shortAtOffer = 0
	h.closes = 0
}

// PeerOffered records the heartbeat that the peer offers in the running epoch, or zero if it offers no split mode.
// A peer can change its offer only by ending an epoch, and TCP carries no reason for that end. A changed offer
// therefore discounts the epochs that have ended since the previous offer.
func (h *healthState) PeerOffered(heartbeat time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if heartbeat != h.heartbeat {
		h.short = h.shortAtOffer
	}
	h.heartbeat = heartbeat
	h.shortAtOffer = h.short
}

// End records why an epoch or handshake ended, and returns how many have failed in a row. An epoch that either
// gateway has closed on purpose, as it does for new settings, has not failed.
func (h *healthState) End(now time.Duration, cause error) (repeats int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running || !followsShutdown(cause, h.ended) {
		h.ended = cause
	}
	if !h.running {
		h.failures++
		return h.failures
	}
	if now-h.began >= h.steady {
		h.forgetShortEpochs()
	}
	switch {
	case errors.Is(cause, tunnel.ReasonClosed):
	case errors.Is(cause, io.EOF) && h.closes < maxCloses:
		h.closes++
	default:
		h.short++
	}
	end := status.EpochEnd{At: time.Now(), Lasted: now - h.began, Why: fmt.Sprintf("%.300v", cause)}
	h.ends = append([]status.EpochEnd{end}, h.ends[:min(len(h.ends), maxEnds-1)]...)
	h.running = false
	h.downSince.Store(int64(now))
	return h.short
}

// followsShutdown reports whether a handshake has failed only because it used the connection of a peer that had
// announced its shutdown. That happens if the connection's close is lost.
func followsShutdown(cause, previous error) bool {
	isConnectionGone := errors.Is(cause, tunnel.ReasonLost) || errors.Is(cause, tunnel.ReasonRestarted)
	return isConnectionGone && errors.Is(previous, tunnel.ReasonShutdown)
}

// IsDown reports whether the lane has no epoch, or a silent peer.
func (h *healthState) IsDown() bool { return h.downSince.Load() != up }

// Downtime returns how long the lane has had no epoch, or a silent peer.
func (h *healthState) Downtime(now time.Duration) time.Duration {
	if since := h.downSince.Load(); since != up {
		return now - time.Duration(since)
	}
	return 0
}

// Fault returns what is wrong with the lane's epochs, or nil.
func (h *healthState) Fault(now time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !h.running:
		return cmp.Or(h.ended, errNoEpoch)
	case h.short >= unstableFlaps && now-h.began < h.steady:
		return fmt.Errorf("%d epochs in a row lasted less than %v: %w", h.short, h.steady.Round(time.Second), h.ended)
	}
	return nil
}

// LastError returns why the last epoch or handshake ended, or nil.
func (h *healthState) LastError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ended
}

// history returns how the last epochs ended. The caller must not modify the result.
func (h *healthState) history() []status.EpochEnd {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ends
}
