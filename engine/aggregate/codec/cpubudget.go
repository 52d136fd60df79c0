package codec

import "time"

const (
	// decisionTime is the approximate time that the context-mixing model takes to code one binary decision on a
	// server's core.
	decisionTime = 60 * time.Nanosecond
	// maxSlowdown is the largest factor by which a CPU is assumed to be slower than that.
	maxSlowdown = 128
	// A frame that took more than maxSurprise times its estimate was interrupted, or spent its time outside the
	// model.
	maxSurprise = 4
	// The measured speed is averaged over about speedMemory of the model's time.
	speedMemory = 2 * time.Millisecond

	// The model may delay delivery by cpuBurst. It regains that allowance at 1/cpuShare of a core, or at
	// 1/lateShare while delivery is late, so that a sustained overload leaves the CPU to the faster zstd path.
	cpuBurst  = 250 * time.Millisecond
	cpuShare  = 4
	lateShare = 16
	// smallReserve is the part of cpuBurst that large messages may not use.
	smallReserve = cpuBurst / 10
	// A slack of ampleSlack means that the link is congested, or that the user prefers fewer bytes to a short delay.
	ampleSlack = 100 * time.Millisecond

	// peerSlowdown is the inverse of the share of a core in which a peer decodes by default.
	peerSlowdown = 2
)

// A cpuBudget decides for each message whether there is CPU time for the model. The model may use any time that
// delays nothing, which is the slack of a frame. Only the time beyond that is rationed. Under overload, the model
// therefore codes as many messages as the CPU has time for. The zero value has a full burst.
type cpuBudget struct {
	slack time.Duration // slack is what remains of the current frame's.
	debt  time.Duration // debt is the time used beyond the slack and not yet regained.
	frame time.Duration // frame is the model's time in the current frame.
	// ample is set if the latest frame began with ampleSlack, so that even a small gain is worth its time.
	ample bool

	measured bool          // measured is set once the caller has timed a frame.
	slower   time.Duration // slower is how much longer than decisionTime a decision takes.
	backlog  time.Duration // backlog estimates how late the peer is, if the caller measures nothing.
}

// beginFrame sets the frame's slack and credits the time since the previous frame.
func (b *cpuBudget) beginFrame(elapsed, slack time.Duration) {
	elapsed = max(elapsed, 0)
	if !b.measured {
		b.backlog = max(b.backlog+peerSlowdown*b.frame-elapsed, 0)
		slack -= b.backlog
	}

	share := time.Duration(cpuShare)
	if slack < 0 {
		share = lateShare
	}

	b.ample = slack >= ampleSlack
	b.slack = max(slack, 0)
	b.debt = max(b.debt-elapsed/share, 0)
	b.frame = 0
}

func (b *cpuBudget) allows() bool { return b.slack > 0 || b.debt < cpuBurst }

// covers reports whether large messages may take d more, after some time has elapsed. They leave a part of the burst
// to small messages, which gain more from the same time.
func (b *cpuBudget) covers(elapsed, d time.Duration) bool {
	return b.slack > d || b.debt-elapsed/cpuShare+d < cpuBurst-smallReserve
}

func (b *cpuBudget) spend(decisions int) {
	d := time.Duration(decisions) * (decisionTime + b.slower)
	free := min(d, b.slack)
	b.frame += d
	b.slack -= free
	b.debt += d - free
}

// Took reports how long the last Encode or EncodePart took, from which the Encoder learns the speed of its CPU.
// Without it the Encoder assumes a server's core at both ends.
func (e *Encoder) Took(d time.Duration) {
	work := e.coder.Work - e.earlierWork
	e.slicer.took(d, work)

	b := &e.cpu
	b.measured = true
	if b.frame > 0 {
		was := decisionTime + b.slower
		each := min(max(d/time.Duration(work), decisionTime), maxSurprise*was, maxSlowdown*decisionTime)
		weight := b.frame * each / was
		b.slower += (each - was) * weight / (weight + speedMemory)
	}
}
