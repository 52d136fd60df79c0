package rawcall

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

const (
	// wakeEvery is the work after which the monitor is woken. It is half of the runtime's time slice.
	wakeEvery = 5 * time.Millisecond
	// callWork is about what a packet costs, with its system call.
	callWork = 10 * time.Microsecond
)

// work is the work since the last call of Waiting, in nanoseconds.
var work atomic.Uint64

// Worked reports that the caller has used about d of CPU time.
func Worked(d time.Duration) {
	if work.Add(uint64(d))%uint64(wakeEvery) < uint64(d) {
		_, _, _ = syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0) // Any ordinary call wakes the monitor.
	}
}

// Waiting reports that the caller is about to wait in the runtime's poller, which resets the sum of
// work. A flood cannot abuse that: the caller continues only after the network has been polled, so
// every other descriptor is served too.
func Waiting() { work.Store(0) }

// Syscall makes the call trap(fd, p, n, 0, 0), which fits read, write, sendmsg and recvmmsg. The
// descriptor must be non-blocking. A call that a signal has interrupted is repeated.
func Syscall(trap, fd uintptr, p unsafe.Pointer, n int) (int, error) {
	Worked(callWork)
	for {
		switch result, _, errno := syscall.RawSyscall6(trap, fd, uintptr(p), uintptr(n), 0, 0, 0); errno {
		case 0:
			return int(result), nil
		case syscall.EINTR:
		default:
			return 0, errno
		}
	}
}

// Read reads from a non-blocking descriptor.
func Read(fd uintptr, b []byte) (int, error) {
	return Syscall(syscall.SYS_READ, fd, unsafe.Pointer(unsafe.SliceData(b)), len(b))
}

// Write writes to a non-blocking descriptor.
func Write(fd uintptr, b []byte) (int, error) {
	return Syscall(syscall.SYS_WRITE, fd, unsafe.Pointer(unsafe.SliceData(b)), len(b))
}
