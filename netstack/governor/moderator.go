//go:build linux

package governor

import (
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// dense is how far the packets of a burst are apart at most, in the mean. A broker's
	// copies of a message come 10 to 50 us apart, which is about what a wake costs.
	dense = 100 * time.Microsecond
	// denseReads is how many such reads in a row are a burst: a message and the
	// acknowledgement before it are none.
	denseReads = 2
	// holdOff is how long packets of a burst gather; the kernel adds up to 50 us.
	holdOff = 250 * time.Microsecond
)

// A Moderator keeps a reader from being woken for each packet of a burst, as interrupt
// moderation does for a network card. The zero value is ready; it is for one goroutine.
type Moderator struct {
	last  time.Time
	reads int // dense ones in a row
}

// Got notes a read of n packets.
func (m *Moderator) Got(n int) {
	now := time.Now()
	if m.reads = min(m.reads+1, denseReads); now.Sub(m.last) > time.Duration(n)*dense {
		m.reads = 0
	}
	m.last = now
}

// Gather is called when there is nothing to read, before waiting in the runtime's poller.
// In a burst under a light load it lets the other goroutines do what they have, and then
// holds the thread for 0.25 ms, and reports so. The poller would wake for each packet,
// also during a [time.Sleep].
func (m *Moderator) Gather() bool {
	if m.reads < denseReads || !Light() {
		return false
	}
	m.reads-- // once for a read
	runtime.Gosched()
	t := unix.NsecToTimespec(int64(holdOff))
	_, _, _ = unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&t)), 0, 0) // a signal may cut it short
	return true
}
