package engine

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"sheaf/tunnel"
)

// Rate is the [rate] table, or the rate of one [[peer]]: how much a peer may send. A frame
// of 20 bytes can stand for thousands of packets, so the link's own rate bounds nothing.
type Rate struct {
	Packets   int64    `toml:"packets"`   // a second; more are dropped; default 100,000
	Bytes     int64    `toml:"bytes"`     // of IP packets a second, likewise; default 125,000,000, which is 1 Gbit/s
	Processor float64  `toml:"processor"` // cores for rebuilding its frames; then they wait; default 0.5
	Burst     Duration `toml:"burst"`     // so long a time's worth of each may come at once; default 500ms
}

// defaultRate is chosen above what one peer was measured to carry, 400 Mbit/s in 35,000
// packets a second, and so that a message to 50,000 subscribers passes at once.
var defaultRate = Rate{Packets: 100_000, Bytes: 125_000_000, Processor: 0.5, Burst: Duration{500 * time.Millisecond, true}}

// or returns the rate with what is not written taken from another.
func (r Rate) or(def Rate) Rate {
	return Rate{cmp.Or(r.Packets, def.Packets), cmp.Or(r.Bytes, def.Bytes), cmp.Or(r.Processor, def.Processor), cmp.Or(r.Burst, def.Burst)}
}

// minProcessor is the least share of a core that a peer can be given.
const minProcessor = 0.01

func (r Rate) check() error {
	switch {
	case r.Packets < 0:
		return fmt.Errorf("rate: packets = %d: expected how many a second, 1 or more", r.Packets)
	case r.Bytes < 0:
		return fmt.Errorf("rate: bytes = %d: expected how many a second, 1 or more", r.Bytes)
	case r.Processor != 0 && !(r.Processor >= minProcessor):
		return fmt.Errorf("rate: processor = %v: expected a number of cores, %v or more", r.Processor, minProcessor)
	case r.Burst.Set && r.Burst.Duration == 0:
		return errors.New("rate: burst = 0 lets nothing pass: expected a time like 500ms")
	}
	return nil
}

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
