package rawcall

import (
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// alarm returns a function that waits in the runtime's poller for a kernel timer. Unlike a Go
// timer, that does not wake the monitor.
func alarm(t *testing.T, after time.Duration) (wait func()) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	file := os.NewFile(uintptr(fd), "timer")
	t.Cleanup(func() { file.Close() })
	conn, err := file.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(after))}, nil); err != nil {
		t.Fatal(err)
	}
	return func() {
		_ = conn.Read(func(fd uintptr) bool {
			_, err := Read(fd, make([]byte, 8))
			if err == unix.EAGAIN {
				Waiting()
			}
			return err != unix.EAGAIN
		})
	}
}

// A flood reaches an idle process with one thread, whose monitor is asleep. Another descriptor must
// still be served. If the monitor is not woken, that takes a minute.
func TestFloodDoesNotStarveOthers(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	zeros, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer zeros.Close()
	fd, packet := zeros.Fd(), make([]byte, 64)
	for name, flood := range map[string]func(){
		"packets": func() { _, _ = Read(fd, packet) },
		"frames":  func() { Worked(time.Microsecond) },
	} {
		t.Run(name, func(t *testing.T) {
			floodBegins, otherSends := alarm(t, 50*time.Millisecond), alarm(t, 70*time.Millisecond)
			var served atomic.Bool
			go func() {
				otherSends()
				served.Store(true)
			}()
			floodBegins()
			const hangGuard = 30 * time.Second
			for began := time.Now(); !served.Load(); flood() {
				if time.Since(began) > hangGuard {
					t.Fatal("the other descriptor was not served")
				}
			}
		})
	}
}
