package stack

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"

	"sheaf/internal/timerwheel"
)

// timerPrecision lets a TCP timer be late by an eighth of its wait, as in Linux.
const timerPrecision = 8

// A clock runs gVisor's timers on a wheel. gVisor does not stop a retransmission timer when the ACK
// arrives, so each message would otherwise wake the process again for nothing.
type clock struct {
	tcpip.Clock
	timers *timerwheel.Wheel
}

func newClock() clock { return clock{tcpip.NewStdClock(), timerwheel.New(timerPrecision)} }

// AfterFunc implements tcpip.Clock.
func (c clock) AfterFunc(d time.Duration, f func()) tcpip.Timer { return c.timers.AfterFunc(d, f) }
