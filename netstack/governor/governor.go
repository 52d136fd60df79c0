//go:build linux

package governor

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// running is the process's governor, or nil: there is one runtime.
var running atomic.Pointer[governor]

type governor struct {
	used    func() time.Duration // processor time so far
	threads func(one bool)       // has goroutines run on one, or on all
	since   time.Time
	due     atomic.Int64 // the next sample, from since
	light   atomic.Bool

	mu   sync.Mutex // of load and idle
	load load
	idle *time.Timer // a pause after the last sample; sysmon sleeps no longer than until a timer

	applying sync.Mutex // of threads
}

// Start governs the process, whose GOMAXPROCS it owns, until stop is called. It is for a
// main package, and not to be called again before stop.
func Start() (stop func()) { return start(processorTime, setThreads) }

func start(used func() time.Duration, threads func(one bool)) (stop func()) {
	g := &governor{used: used, threads: threads, since: time.Now(), load: load{used: used()}}
	g.idle = time.AfterFunc(pause, func() { g.set(false) })
	running.Store(g)
	return func() {
		running.Store(nil)
		g.idle.Stop()
		g.apply()
	}
}

func processorTime() time.Duration {
	var t unix.Timespec
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_PROCESS_CPUTIME_ID, uintptr(unsafe.Pointer(&t)), 0) // every Linux has this clock
	return time.Duration(t.Nano())
}

func setThreads(one bool) {
	if one {
		runtime.GOMAXPROCS(1)
	} else {
		runtime.SetDefaultGOMAXPROCS()
	}
}

// Light reports whether the load is light.
func Light() bool {
	g := running.Load()
	return g != nil && g.light.Load()
}

// sample looks at the load, if that is due.
func (g *governor) sample() {
	now := time.Since(g.since)
	if int64(now) < g.due.Load() || !g.mu.TryLock() {
		return
	}
	defer g.mu.Unlock()
	g.due.Store(int64(now + sampleEvery))
	light := g.load.sample(now, g.used())
	g.set(light)
	if light {
		g.idle.Reset(pause)
	}
}

func (g *governor) set(light bool) {
	if g.light.Swap(light) != light {
		go g.apply() // it waits for a garbage collection to end, which no packet is to
	}
}

func (g *governor) apply() {
	g.applying.Lock()
	defer g.applying.Unlock()
	g.threads(Light())
}

// Syscall makes a system call with the arguments of read(2), write(2), recvmsg(2) or
// sendmsg(2) on a descriptor that does not block. What p points to is borrowed for the
// call. The errno is 0 for success, and never EINTR.
func Syscall(trap, fd uintptr, p unsafe.Pointer, arg int) (n int, errno unix.Errno) {
	raw := false
	if g := running.Load(); g != nil {
		was := g.light.Load()
		g.sample()
		raw = was && g.light.Load() // a change either way wakes sysmon: to preempt, or to see the timer
	}
	for {
		var r uintptr
		if raw {
			r, _, errno = unix.RawSyscall(trap, fd, uintptr(p), uintptr(arg))
		} else {
			r, _, errno = unix.Syscall(trap, fd, uintptr(p), uintptr(arg))
		}
		if errno != unix.EINTR {
			return int(r), errno
		}
	}
}
