package lane

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// waits is a log-linear histogram of how long packets waited for a frame. It has waitSteps
// buckets per power of two microseconds. The last bucket, at 17 minutes, also counts longer waits.
type waits [28 * waitSteps]atomic.Uint64

const (
	waitBits  = 3
	waitSteps = 1 << 3
)

func (w *waits) add(d time.Duration, packets int) {
	us := uint64(max(d.Microseconds(), 0))
	shift := max(bits.Len64(us)-waitBits-1, 0)
	w[min(shift*waitSteps+int(us>>shift), len(w)-1)].Add(uint64(packets))
}

// percentile returns the pth percentile to within a sixteenth, or 0 without packets.
func (w *waits) percentile(p uint64) time.Duration {
	var all uint64
	for i := range w {
		all += w[i].Load()
	}
	i := 0
	for below := w[0].Load(); 100*below < p*all; below += w[i].Load() {
		i++
	}
	shift := max(i/waitSteps-1, 0)
	return time.Duration((i-shift*waitSteps)<<shift+1<<shift/2) * time.Microsecond
}
