package stack

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"

	"sheaf/internal/base/timerwheel"
)

// timerPrecision gives the shortest retransmission timeout, 200 ms, a granularity of 64 ms. That is within
// the 100 ms that RFC 6298 section 4 favours.
const timerPrecision = 3

// A clock runs gVisor's timers on a wheel. gVisor does not stop a retransmission timer when the ACK
// arrives, so each message would otherwise wake the process again for nothing.
type clock struct {
	tcpip.Clock
	timers *timerwheel.Wheel
}

func newClock() clock { return clock{tcpip.NewStdClock(), timerwheel.New(timerPrecision)} }

// AfterFunc implements tcpip.Clock.
func (c clock) AfterFunc(d time.Duration, f func()) tcpip.Timer { return c.timers.AfterFunc(d, f) }
