package codec

import "time"

const (
	// decisionTime is the approximate time that the context-mixing model takes to code one binary decision on a
	// server's core.
	decisionTime = 60 * time.Nanosecond
	// The model may use 1/cpuShare of a core, and cpuBurst beyond that.
	cpuShare = 4
	cpuBurst = 250 * time.Millisecond
	// If the model exceeds that, it is paused until 1/restShare of a core has repaid the excess. Under sustained
	// overload it therefore takes little CPU time from the faster zstd path.
	restShare = 16
)

// A cpuBudget decides whether there is CPU time for the model. Its zero value has a full burst.
type cpuBudget struct {
	debt    time.Duration
	frame   time.Duration // frame is the estimate for the current frame.
	resting bool
}

// beginFrame credits the time since the previous frame.
func (b *cpuBudget) beginFrame(elapsed time.Duration) {
	share := time.Duration(cpuShare)
	if b.resting {
		share = restShare
	}
	b.debt, b.frame = max(b.debt-max(elapsed, 0)/share, 0), 0
	b.resting = b.resting && b.debt > 0
}

func (b *cpuBudget) allows() bool { return !b.resting }

func (b *cpuBudget) spend(decisions int) {
	b.frame += time.Duration(decisions) * decisionTime
	b.charge(time.Duration(decisions) * decisionTime)
}

func (b *cpuBudget) charge(d time.Duration) {
	b.debt += d
	b.resting = b.resting || b.debt > cpuBurst
}

// maxSlowdown is the largest factor by which a CPU is assumed to be slower than decisionTime. A frame that took
// even longer was interrupted, or spent its time outside the model.
const maxSlowdown = 32

// Took reports how long the last Encode took, so that a slow or busy CPU switches from the model to the faster
// zstd path sooner. Without it the Encoder assumes a server's core.
func (e *Encoder) Took(d time.Duration) {
	b := &e.cpu
	b.charge(max(min(d, maxSlowdown*b.frame)-b.frame, 0))
	b.frame = 0
}
