package lanecore

import (
	"time"

	"sheaf/tunnel"
)

// Every timeout of a lane is derived from the measured path. The configured values are lower
// bounds, which apply on fast paths.

// ExchangeTime is how long a frame and its answer can take if one packet is lost.
func ExchangeTime(p tunnel.Path) time.Duration {
	if p.RTT == 0 {
		return 0 // Nothing has been measured.
	}
	return 2*p.Timeout() + p.TransmitTime(minFrameLimit)
}

// StallTime is how long the peer may fail to make progress. It allows for two losses of
// a frame and two of its answer, with exponential backoff (RFC 9002 section 6.2).
func StallTime(floor time.Duration, p tunnel.Path) time.Duration {
	return max(floor, 4*ExchangeTime(p))
}

// ReportDelay is how long an acknowledgement waits for a frame that can carry it. A peer
// of any version waits for at least its configured stall time and eight round trips.
func ReportDelay(stall time.Duration, p tunnel.Path) time.Duration { return max(stall/4, p.MinRTT) }

// repairMargin is how much longer than a round trip the answer to datagrams of a total
// size can take without any loss.
func repairMargin(p tunnel.Path, bytes int) time.Duration {
	return 2*p.RTTVar + p.TransmitTime(bytes)
}
