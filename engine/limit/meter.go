package limit

import (
	"sync"
	"time"

	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

// A Rate limits what a peer may send. The link's rate is no limit, because a
// 20-byte frame can expand into thousands of packets.
type Rate struct {
	Packets int64         // Packets is per second. The excess is dropped.
	Bytes   int64         // Bytes counts IP bytes per second. The excess is dropped.
	CPU     float64       // CPU is the number of cores for decoding. Excess frames wait.
	Burst   time.Duration // Burst is how much of each allowance may be used at once.
}

// maxFrameCost caps the CPU time charged for one frame. The decoder's work limit
// keeps frames far below it, so a longer time means that the process was suspended.
const maxFrameCost = 500 * time.Millisecond

// A Meter enforces a peer's Rate across its lanes and epochs. The bulk lane may
// use only half of each burst, so that a file transfer cannot starve messages.
// SetRate must be called first. A Meter is safe for concurrent use.
type Meter struct {
	mu                  sync.Mutex
	rate                Rate
	packets, bytes, cpu Bucket
	throttled           time.Duration
	// resume is when the debt that Charge has left will be paid.
	resume time.Duration
}

// SetRate changes the rate. Every field must be positive.
func (m *Meter) SetRate(r Rate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r != m.rate {
		m.rate = r
		m.packets = 0
		m.bytes = 0
		m.cpu = 0
		m.resume = 0
	}
}

// Rate returns the rate in force.
func (m *Meter) Rate() Rate {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rate
}

// burst returns the part of each bucket that a lane may use.
func (m *Meter) burst(class tunnel.Class) time.Duration {
	if class == tunnel.ClassBulk {
		return m.rate.Burst / 2
	}
	return m.rate.Burst
}

// Admit charges for the leading packets that are within the rate and returns their
// number. A packet passes while any token is left, even if it exceeds a whole burst.
func (m *Meter) Admit(now time.Duration, class tunnel.Class, packets [][]byte) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	burst := m.burst(class)
	perPacket := time.Second / time.Duration(m.rate.Packets)
	for i, p := range packets {
		if m.packets.deficit(now) >= burst || m.bytes.deficit(now) >= burst {
			return i
		}
		m.packets.spend(now, perPacket)
		m.bytes.spend(now, time.Duration(len(p))*time.Second/time.Duration(m.rate.Bytes))
	}
	return len(packets)
}

// AdmitAll charges for the segments of a super-segment if all of them are within the rate, and reports whether they
// are. Otherwise it charges nothing, and Admit must decide for each segment.
func (m *Meter) AdmitAll(now time.Duration, class tunnel.Class, count supersegment.Count) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	burst := m.burst(class)
	packetCost := time.Duration(count.Packets) * (time.Second / time.Duration(m.rate.Packets))
	byteCost := time.Duration(count.Bytes) * time.Second / time.Duration(m.rate.Bytes)
	if m.packets.deficit(now)+packetCost > burst || m.bytes.deficit(now)+byteCost > burst {
		return false
	}

	m.packets.spend(now, packetCost)
	m.bytes.spend(now, byteCost)
	return true
}

// Charge charges for packets of split mode, which must not be dropped. If they exceed the rate, the
// messages lane waits before its next frame instead.
func (m *Meter) Charge(now time.Duration, packets, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.packets.spend(now, time.Duration(packets)*time.Second/time.Duration(m.rate.Packets))
	m.bytes.spend(now, time.Duration(bytes)*time.Second/time.Duration(m.rate.Bytes))
	m.resume = now + max(m.packets.deficit(now), m.bytes.deficit(now)) - m.rate.Burst
}

// ChargeCPU charges for a frame that was decoded between start and end.
func (m *Meter) ChargeCPU(start, end time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cpu.spend(start, time.Duration(float64(min(end-start, maxFrameCost))/m.rate.CPU))
}

// Throttle returns how long a lane must wait before it decodes its next frame.
func (m *Meter) Throttle(now time.Duration, class tunnel.Class) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	wait := max(m.cpu.deficit(now)-m.burst(class), 0)
	if class == tunnel.ClassMessages {
		wait = max(wait, m.resume-now)
	}
	m.throttled += wait
	return wait
}

// Throttled returns the sum of all waits that Throttle has returned.
func (m *Meter) Throttled() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.throttled
}
