package lane

import (
	"time"

	"sheaf/engine/lane/lanecore"
	"sheaf/tunnel"
)

// These timeouts grow with the measured path, like those of package lanecore. The minimums apply on
// fast paths.
const (
	minHelloTimeout = 10 * time.Second
	minPingTimeout  = 5 * time.Second
	minSteadyTime   = 10 * time.Second
	// maxPingTimeout is the longest that [Lane.Ping] waits.
	maxPingTimeout = 2 * time.Minute
)

func helloTimeout(p tunnel.Path) time.Duration { return lanecore.StallTime(minHelloTimeout, p) }

func pingTimeout(p tunnel.Path) time.Duration {
	return min(lanecore.StallTime(minPingTimeout, p), maxPingTimeout)
}

// steadyTime is how long an epoch must last to count as healthy. An epoch that only
// stalls does not reach it.
func steadyTime(stall time.Duration, p tunnel.Path) time.Duration {
	return max(minSteadyTime, 2*lanecore.StallTime(stall, p))
}
