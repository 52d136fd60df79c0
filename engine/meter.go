package engine

import (
	"sync"
	"time"

	"sheaf/tunnel"
)

// A meter holds a peer to its Rate, over both lanes and all their epochs, with a token
// bucket for each quantity. Bulk may empty only half of a bucket, so that a file transfer
// at the limit costs messages nothing. Times are the gateway's clock.
type meter struct {
	mu                        sync.Mutex
	rate                      Rate
	packets, bytes, processor bucket
	waited                    time.Duration // by frames, for the processor
}

// set changes the rate, which has all its fields.
func (m *meter) set(r Rate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r != m.rate {
		m.rate, m.packets, m.bytes, m.processor = r, 0, 0, 0
	}
}

// depth returns how far a lane may empty a bucket.
func (m *meter) depth(class tunnel.Class) time.Duration {
	if class == tunnel.ClassBulk {
		return m.rate.Burst.Duration / 2
	}
	return m.rate.Burst.Duration
}

// admit returns how many of the packets, from the first on, are within the rate, and counts
// them. One passes while any token is left, so that none is too long for every burst.
func (m *meter) admit(now time.Duration, class tunnel.Class, packets [][]byte) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	depth, each := m.depth(class), time.Second/time.Duration(m.rate.Packets)
	for i, p := range packets {
		if m.packets.lacks(now) >= depth || m.bytes.lacks(now) >= depth {
			return i
		}
		m.packets.spend(now, each)
		m.bytes.spend(now, time.Duration(len(p))*time.Second/time.Duration(m.rate.Bytes))
	}
	return len(packets)
}

// maxWork is the most that one frame counts for: the codec's budget keeps frames far below
// it, so a longer time is that of a process which stood still.
const maxWork = 500 * time.Millisecond

// worked counts the time that a frame took to rebuild.
func (m *meter) worked(began, now time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processor.spend(began, time.Duration(float64(min(now-began, maxWork))/m.rate.Processor))
}

// rest returns how long the next frame of a lane has to wait, and counts that.
func (m *meter) rest(now time.Duration, class tunnel.Class) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	wait := max(m.processor.lacks(now)-m.depth(class), 0)
	m.waited += wait
	return wait
}

// throttled returns how long frames have waited in all.
func (m *meter) throttled() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.waited
}

// A bucket holds tokens; it is the time at which it will be full again.
type bucket time.Duration

// lacks returns how long it takes until the bucket is full.
func (b bucket) lacks(now time.Duration) time.Duration { return max(time.Duration(b)-now, 0) }

// spend takes the tokens that the bucket gets in a time.
func (b *bucket) spend(now, worth time.Duration) { *b = bucket(now + b.lacks(now) + worth) }

// take takes a token, if one is there. The bucket holds burst of them and gets one
// each so often.
func (b *bucket) take(now, every time.Duration, burst int) bool {
	if b.lacks(now) > every*time.Duration(burst-1) {
		return false
	}
	b.spend(now, every)
	return true
}
