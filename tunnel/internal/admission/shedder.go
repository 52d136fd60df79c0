package admission

import (
	"runtime"
	"time"

	"golang.org/x/time/rate"
)

const (
	// maxQueueDelay is the longest wait for a CPU at which a listener still has time to spare.
	// It is below QUIC's shortest probe timeout, after which retransmissions add to the load.
	maxQueueDelay = 10 * time.Millisecond
	// An overloaded listener still answers reserveBurst peers at once, and then reserveRate per second.
	// A small fleet thus returns without refusals, and a large one returns even to a hub that is always busy.
	reserveRate  = 10
	reserveBurst = 100
)

// A Shedder refuses the handshakes of peers while the process is short of CPU time. Otherwise the sites
// that return after a restart would delay those that are back, which would then connect again too.
type Shedder struct {
	reserve *rate.Limiter
}

// NewShedder returns a shedder whose reserve is full.
func NewShedder() *Shedder { return &Shedder{rate.NewLimiter(reserveRate, reserveBurst)} }

// Allow reports whether a handshake may go on, given the result of [QueueDelay].
func (s *Shedder) Allow(queueDelay time.Duration) bool {
	return queueDelay <= maxQueueDelay || s.reserve.Allow()
}

// QueueDelay yields to the goroutines that wait for a CPU, and returns how long that took.
func QueueDelay() time.Duration {
	began := time.Now()
	runtime.Gosched()
	return time.Since(began)
}
