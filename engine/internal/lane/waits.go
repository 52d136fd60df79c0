package lane

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// waits are a log-linear histogram of how long packets waited for their frame: microseconds in
// waitSteps buckets to each power of two. The last one, at 16 s, also has all that is longer.
type waits [22 * waitSteps]atomic.Uint64

const waitBits, waitSteps = 3, 1 << 3

func (w *waits) add(d time.Duration, packets int) {
	us := uint64(max(d.Microseconds(), 0))
	shift := max(bits.Len64(us)-waitBits-1, 0)
	w[min(shift*waitSteps+int(us>>shift), len(w)-1)].Add(uint64(packets))
}

// percentile returns the wait that p in 100 packets did not exceed, as the middle of its
// bucket: a sixteenth off at most. It is 0 without packets.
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

// arrivals are when the packets of the next frame came. Those of one read share an entry.
type arrivals []arrival

type arrival struct {
	at      time.Duration
	packets int
}

func (a *arrivals) add(at time.Duration) {
	if n := len(*a); n > 0 && (*a)[n-1].at == at {
		(*a)[n-1].packets++
		return
	}
	*a = append(*a, arrival{at, 1})
}

// leave counts the waits of all, which end now.
func (a *arrivals) leave(now time.Duration, w *waits) {
	for _, r := range *a {
		w.add(now-r.at, r.packets)
	}
	*a = (*a)[:0]
}
