//go:build linux

package vhostuser

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// eventName is the target of an eventfd's link in /proc/self/fd.
const eventName = "anon_inode:[eventfd]"

// one is the value written to signal an eventfd: a 64-bit 1 in host byte order, which is little-endian.
var one = [8]byte{1}

// An event is an eventfd that is shared with the front end. The back end waits on kick events, and signals call
// and error events. The front end can make the eventfd blocking or fill its counter at any time, and that must not
// be able to hang a goroutine here.
type event struct {
	file *os.File
	raw  syscall.RawConn

	buf     [8]byte
	iovs    [][]byte           // buf, as Preadv2 takes it
	consume func(uintptr) bool // created once, so that wait does not allocate
	post    func(uintptr) bool

	closing atomic.Bool
	posting atomic.Int32 // the number of goroutines in signal
}

// newEvent takes ownership of fd. It closes fd and fails if it is not a usable eventfd.
func newEvent(fd int) (*event, error) {
	name, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
	if err == nil && name != eventName {
		err = fmt.Errorf("the descriptor is %s, not an eventfd", name)
	}
	if err == nil {
		err = unix.SetNonblock(fd, true) // Go's poller handles only non-blocking files.
	}
	if err == nil {
		err = canDrain(fd)
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	e := &event{file: os.NewFile(uintptr(fd), eventName)}
	if e.raw, err = e.file.SyscallConn(); err != nil {
		e.file.Close()
		return nil, err
	}
	e.iovs = [][]byte{e.buf[:]}
	e.consume = func(fd uintptr) bool { return e.drain(int(fd)) }
	e.post = func(fd uintptr) bool {
		unix.Write(int(fd), one[:]) // If the counter is full, the reader has a signal pending anyway.
		return true
	}
	return e, nil
}

// drain resets the counter and reports whether it was non-zero. It uses RWF_NOWAIT, because the front end shares
// the file's flags and could clear O_NONBLOCK.
func (e *event) drain(fd int) bool {
	_, err := unix.Preadv2(fd, e.iovs, -1, unix.RWF_NOWAIT)
	return !errors.Is(err, unix.EAGAIN)
}

// canDrain returns an error if the kernel does not support RWF_NOWAIT on an eventfd. Its test read is one byte too
// short, so it fails with EINVAL on a suitable kernel and never changes the counter.
func canDrain(fd int) error {
	_, err := unix.Preadv2(fd, [][]byte{make([]byte, len(one)-1)}, -1, unix.RWF_NOWAIT)
	if errors.Is(err, unix.EINVAL) {
		return nil
	}
	return fmt.Errorf("non-blocking read of an eventfd (requires Linux 5.8): %w", err)
}

// wait blocks until the event is signalled, interrupted or closed. It does not report which.
func (e *event) wait() {
	if err := e.raw.Read(e.consume); errors.Is(err, os.ErrDeadlineExceeded) {
		e.file.SetReadDeadline(time.Time{})
	}
}

// interrupt makes the current call of wait return, or the next one if there is none.
func (e *event) interrupt() {
	e.file.SetReadDeadline(time.Unix(1, 0))
}

// signal adds one to the eventfd. It does nothing after close.
func (e *event) signal() {
	e.posting.Add(1)
	defer e.posting.Add(-1)
	if !e.closing.Load() {
		e.raw.Write(e.post)
	}
}

// close closes the eventfd and unblocks wait and signal. e may be nil.
func (e *event) close() {
	if e == nil {
		return
	}
	e.closing.Store(true)
	for e.posting.Load() != 0 {
		// signal can block only if the front end has cleared O_NONBLOCK and filled the counter. Reading the
		// counter unblocks it.
		e.raw.Control(func(fd uintptr) { unix.Preadv2(int(fd), [][]byte{make([]byte, 8)}, -1, unix.RWF_NOWAIT) })
		time.Sleep(time.Millisecond)
	}
	e.file.Close()
}
