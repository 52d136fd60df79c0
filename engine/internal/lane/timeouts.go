package lane

import (
	"time"

	"sheaf/tunnel"
)

// Every timeout of a lane is derived here from the measured path. The constants and the
// configured values are lower bounds, which apply on fast paths.

const (
	minHelloTimeout = 10 * time.Second
	minPingTimeout  = 5 * time.Second
	minSteadyTime   = 10 * time.Second
	// MaxPingTimeout is the longest that [Lane.Ping] waits.
	MaxPingTimeout = 2 * time.Minute
)

// exchangeTime is how long a frame and its answer can take if one packet is lost.
func exchangeTime(p tunnel.Path) time.Duration {
	if p.RTT == 0 {
		return 0 // Nothing has been measured.
	}
	return 2*p.Timeout() + p.TransmitTime(minFrameLimit)
}

// stallTime is how long the peer may fail to make progress. It allows for two losses of
// a frame and two of its answer, with exponential backoff (RFC 9002 section 6.2).
func stallTime(floor time.Duration, p tunnel.Path) time.Duration {
	return max(floor, 4*exchangeTime(p))
}

// reportDelay is how long an acknowledgement waits for a frame that can carry it. A peer
// of any version waits for at least its configured stall time and eight round trips.
func reportDelay(stall time.Duration, p tunnel.Path) time.Duration { return max(stall/4, p.MinRTT) }

// steadyTime is how long an epoch must last to count as healthy. An epoch that only
// stalls does not reach it.
func steadyTime(stall time.Duration, p tunnel.Path) time.Duration {
	return max(minSteadyTime, 2*stallTime(stall, p))
}

func pingTimeout(p tunnel.Path) time.Duration {
	return min(stallTime(minPingTimeout, p), MaxPingTimeout)
}

// repairMargin is how much longer than a round trip the answer to datagrams of a total
// size can take without any loss.
func repairMargin(p tunnel.Path, bytes int) time.Duration {
	return 2*p.RTTVar + p.TransmitTime(bytes)
}

const (
	// stallChecks is how many checks of an idle transport make a stall.
	stallChecks = 4
	// busyDiscount is how many checks of a busy transport count as one. The awaited data
	// may still be in flight, but steady traffic must not hide a stuck peer for ever.
	busyDiscount = 16
)

// A stallTimer detects a peer that receives data and makes no progress. An outage does
// not count, since the tunnel deals with it. The timer counts checks and not elapsed time,
// so a process that was suspended gets to read its input first. The zero value is stopped.
type stallTimer struct {
	running bool
	started time.Duration
	checked time.Duration // checked is the time of the start or the last check.
	score   int           // score is in checks of a busy transport.
}

func (t *stallTimer) restart(now time.Duration) {
	*t = stallTimer{running: true, started: now, checked: now}
}

// due returns the time of the next check.
func (t *stallTimer) due(floor time.Duration, p tunnel.Path) time.Duration {
	return t.checked + stallTime(floor, p)/stallChecks
}

// check records an interval without progress, and reports whether the peer has stalled.
func (t *stallTimer) check(now time.Duration, p tunnel.Path) bool {
	t.checked = now
	switch {
	case p.Silent:
		t.score = 0
	case p.InFlight > 0:
		t.score++
	default:
		t.score += busyDiscount
	}
	return t.score >= stallChecks*busyDiscount
}

// overdue reports whether half of the stall time has passed.
func (t *stallTimer) overdue() bool { return t.score >= stallChecks*busyDiscount/2 }
