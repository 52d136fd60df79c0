//go:build linux

package governor

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestLoad(t *testing.T) {
	const step, fair = 30 * time.Millisecond, 30 * time.Millisecond / share
	var l load
	var now, used time.Duration
	for _, c := range []struct {
		name        string
		times       int
		after, work time.Duration
		light       bool
	}{
		{"not yet steady", steady - 1, step, 0, false},
		{"at its share", 100, step, fair, true},
		{"a burst ahead", 1, step, fair + burst, true},
		{"more than a burst", 1, step, fair + 1, false},
		{"nearly made up for", 1, share * burst, 0, false},
		{"made up for", 1, step, 0, true},
		{"gaps short of a pause", 3, idleAfter - 1, 0, true},
		{"lone messages", 2 * steady, idleAfter, 0, false},
		{"two cores for a minute", 2000, step, 2 * step, false},
		{"remembered", int(maxAhead/fair) - 1, step, 0, false},
		{"forgotten", 1, step, 0, true},
	} {
		for i := range c.times {
			now, used = now+c.after, used+c.work
			if got := l.sample(now, used); got != c.light {
				t.Fatalf("%s, sample %d: light is %v", c.name, i+1, got)
			}
		}
	}
}

// A process is a fake of the CPU clock and thread setting that a governor uses.
type process struct {
	used, samples, changes atomic.Int64
	one                    atomic.Bool
}

func (p *process) start() (stop func()) {
	return start(
		func() time.Duration { p.samples.Add(1); return time.Duration(p.used.Load()) },
		func(one bool) { p.changes.Add(1); p.one.Store(one) })
}

// carry makes a system call every millisecond for length, each after using work of CPU time.
func (p *process) carry(length, work time.Duration) {
	for range length / time.Millisecond {
		time.Sleep(time.Millisecond)
		p.used.Add(int64(work))
		Syscall(unix.SYS_GETPID, 0, nil, 0)
	}
}

func TestStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p process
		stop := p.start()
		want := func(when string, light bool, changes int64) {
			t.Helper()
			synctest.Wait()
			if Light() != light || p.one.Load() != light || p.changes.Load() != changes {
				t.Errorf("%s: light %v, one thread %v, %d changes", when, Light(), p.one.Load(), p.changes.Load())
			}
		}
		want("at first", false, 0)
		p.carry(time.Second, 100*time.Microsecond)
		want("messages", true, 1)
		time.Sleep(idleAfter)
		want("idle", false, 2)
		time.Sleep(time.Hour)
		if got := p.samples.Load(); got != 1+int64(time.Second/sampleEvery) {
			t.Errorf("%d samples in a second of packets and an hour of none", got)
		}
		p.carry(time.Second, 0)
		want("messages again", true, 3)
		p.carry(30*time.Millisecond, time.Millisecond)
		want("a transfer", false, 4)
		p.carry(time.Second, 0)
		want("after it", true, 5)
		stop()
		want("stopped", false, 6)
	})
}

// Syscall returns the same results in both states.
func TestSyscall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pipe [2]int
		if err := unix.Pipe2(pipe[:], unix.O_NONBLOCK|unix.O_CLOEXEC); err != nil {
			t.Fatal(err)
		}
		defer unix.Close(pipe[0])
		defer unix.Close(pipe[1])
		var p process
		defer p.start()()
		for range 2 {
			sent, got := [4]byte{1, 2, 3}, [4]byte{}
			_, empty := Syscall(unix.SYS_READ, uintptr(pipe[0]), unsafe.Pointer(&got), 4)
			Syscall(unix.SYS_WRITE, uintptr(pipe[1]), unsafe.Pointer(&sent), 3)
			n, errno := Syscall(unix.SYS_READ, uintptr(pipe[0]), unsafe.Pointer(&got), 4)
			if empty != unix.EAGAIN || errno != 0 || n != 3 || got != sent {
				t.Errorf("light %v: %v, then %v, %d bytes %v", Light(), empty, errno, n, got)
			}
			p.carry(time.Second, 0)
		}
	})
}

func TestHost(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	setThreads(true)
	one := runtime.GOMAXPROCS(0)
	Start()()
	if got := runtime.GOMAXPROCS(0); one != 1 || got != all || cpuTime() <= 0 {
		t.Errorf("%d threads, then %d of %d; %v of a processor", one, got, all, cpuTime())
	}
}

func TestModerator(t *testing.T) {
	for _, c := range []struct {
		name           string
		work           time.Duration // CPU time per millisecond
		reads, packets int
		apart          time.Duration
		held           int
	}{
		{"a message behind an acknowledgement", 0, burstReads, 1, 0, 0},
		{"a burst", 0, 10, 1, burstGap, 10 - burstReads},
		{"thinner", 0, 10, 1, burstGap + 1, 0},
		{"a burst that has gathered", 0, 10, 3, 3 * burstGap, 10 - burstReads},
		{"each packet waits for the last one's answer", 0, 10, 1, holdOff, 0},
		{"a heavy load", time.Millisecond, 10, 1, burstGap, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p process
			defer p.start()()
			p.carry(time.Second, c.work)
			var m Moderator
			held := 0
			for range c.reads {
				time.Sleep(c.apart)
				m.Got(c.packets)
				for range 2 { // The poller may wake a reader spuriously.
					if m.Gather() {
						held++
					}
				}
			}
			if held != c.held {
				t.Errorf("%s: held %d times, want %d", c.name, held, c.held)
			}
		})
	}
}
