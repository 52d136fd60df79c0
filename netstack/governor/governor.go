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

// running is the active governor, or nil. It is global because a process has only one runtime.
var running atomic.Pointer[governor]

type governor struct {
	used    func() time.Duration // returns the process's total CPU time
	threads func(one bool)       // switches the runtime between one thread and all cores
	since   time.Time
	due     atomic.Int64 // when the next sample is due, in nanoseconds after since
	light   atomic.Bool

	mu   sync.Mutex // guards load and idle
	load load
	// idle ends the light state when samples stop. It also limits how long sysmon sleeps, since sysmon wakes for
	// timers.
	idle *time.Timer

	applying sync.Mutex // serialises calls to threads
}

// Start takes control of the process's GOMAXPROCS until stop is called. Only a main package should call it, and
// not again before stop.
func Start() (stop func()) { return start(cpuTime, setThreads) }

func start(used func() time.Duration, threads func(one bool)) (stop func()) {
	g := &governor{used: used, threads: threads, since: time.Now(), load: load{used: used()}}
	g.idle = time.AfterFunc(idleAfter, func() { g.set(false) })
	running.Store(g)
	return func() {
		running.Store(nil)
		g.idle.Stop()
		g.apply()
	}
}

func cpuTime() time.Duration {
	var t unix.Timespec
	// Every Linux has this clock.
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_PROCESS_CPUTIME_ID, uintptr(unsafe.Pointer(&t)), 0)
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

// sample measures the load and updates the state, if a sample is due.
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
		g.idle.Reset(idleAfter)
	}
}

func (g *governor) set(light bool) {
	if g.light.Swap(light) != light {
		go g.apply() // Changing GOMAXPROCS waits for a running garbage collection, which must not delay a packet.
	}
}

func (g *governor) apply() {
	g.applying.Lock()
	defer g.applying.Unlock()
	g.threads(Light())
}

// Syscall calls read(2), write(2), recvmsg(2) or sendmsg(2) on a non-blocking descriptor. It borrows the memory at
// p for the call. errno is 0 on success, and is never EINTR.
func Syscall(trap, fd uintptr, p unsafe.Pointer, arg int) (n int, errno unix.Errno) {
	raw := false
	if g := running.Load(); g != nil {
		was := g.light.Load()
		g.sample()
		// After a change of state, make an ordinary call to wake sysmon. It must either resume preemption or
		// notice the idle timer.
		raw = was && g.light.Load()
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
