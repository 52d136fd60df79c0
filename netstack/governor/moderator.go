//go:build linux

package governor

import (
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// burstGap is the largest mean interval between the packets of a burst. A broker sends the copies of a message
	// 10 to 50 us apart, which is about the cost of a wake-up.
	burstGap = 100 * time.Microsecond
	// burstReads is how many closely spaced reads in a row make a burst. It is chosen so that an ACK followed by
	// one message does not count.
	burstReads = 2
	// holdOff is how long Gather lets the packets of a burst accumulate. The kernel adds up to 50 us.
	holdOff = 250 * time.Microsecond
)

// A Moderator saves a reader from waking up for each packet of a burst, like interrupt moderation in a network
// card. The zero value is ready for use. It is not safe for concurrent use.
type Moderator struct {
	last  time.Time
	reads int // the number of closely spaced reads in a row
}

// Got records a read of n packets.
func (m *Moderator) Got(n int) {
	now := time.Now()
	m.reads = min(m.reads+1, burstReads)
	if now.Sub(m.last) > time.Duration(n)*burstGap {
		m.reads = 0
	}
	m.last = now
}

// Gather should be called when there is nothing to read, before waiting in the runtime's poller. During a burst
// under light load, it yields to other goroutines, blocks the thread for 0.25 ms and returns true. It avoids
// [time.Sleep], during which the poller would still wake up for each packet.
func (m *Moderator) Gather() bool {
	if m.reads < burstReads || !Light() {
		return false
	}
	m.reads-- // Hold off at most once per read.
	runtime.Gosched()
	t := unix.NsecToTimespec(int64(holdOff))
	// A signal may end the sleep early, which is harmless.
	_, _, _ = unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&t)), 0, 0)
	return true
}
