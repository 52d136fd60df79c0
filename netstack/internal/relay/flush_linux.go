package relay

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	// The kernel does not signal acknowledgements, so Flush polls at an interval that doubles between these bounds.
	minFlushPoll, maxFlushPoll = time.Millisecond, time.Second
	// flushStallTimeout is how long the bytes may fail to move. A slow reader opens its window in large steps.
	flushStallTimeout = 2 * time.Minute
)

// Flush implements [End].
func (e *Socket) Flush() {
	backlog, movedAt := e.backlog(), time.Now()
	for pause := minFlushPoll; backlog > 0 && time.Since(movedAt) < flushStallTimeout; pause = min(2*pause, maxFlushPoll) {
		select {
		case <-time.After(pause):
		case <-e.closed:
			return
		}
		if left := e.backlog(); left != backlog {
			backlog, movedAt = left, time.Now()
		}
	}
}

// backlog returns how many bytes a reset would discard. Only TCP discards any, and only until the connection has ended.
func (e *Socket) backlog() (bytes int) {
	if e.raw == nil {
		return 0
	}
	// These calls fail only for a socket that is closed or is not TCP.
	_ = e.raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && info.State != unix.BPF_TCP_CLOSE {
			bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		}
	})
	return bytes
}
