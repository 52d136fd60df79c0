//go:build linux

package bench

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/e2e/internal/lab"
)

// sitesPerCore is how many sites one core can run without delaying their packets.
const sitesPerCore = 2500

// pin gives the hub one core of its own, if the sites fit on the others. It moves the test's process to
// those, so it must be called before the hub, the broker and the sites start, and not beside other tests.
func (h *fleetHub) pin() {
	var allowed unix.CPUSet
	h.lab.OrFatal(unix.SchedGetaffinity(0, &allowed))
	var cores []string
	for i := 0; len(cores) < allowed.Count(); i++ {
		if allowed.IsSet(i) {
			cores = append(cores, strconv.Itoa(i))
		}
	}
	if h.peers > sitesPerCore*(len(cores)-1) || h.load.TLS != withoutTLS { // Sites with TLS need more than their hub.
		h.lab.T.Logf("the hub shares %d cores with its sites", len(cores))
		return
	}
	h.Cores = cores[0]
	h.setCores(os.Getpid(), cores[1:]...)
	h.lab.T.Cleanup(func() { h.setCores(os.Getpid(), cores...) })
}

// setCores moves all threads of a process.
func (h *fleetHub) setCores(pid int, cores ...string) {
	h.lab.WAN.Run("taskset", "--all-tasks", "--pid", "--cpu-list", strings.Join(cores, ","), strconv.Itoa(pid))
}

// limitCPU applies cpuPercent to the hub's running process.
func (h *fleetHub) limitCPU() {
	if h.cpuPercent == 0 {
		return
	}
	h.throttle = h.lab.WAN.StartRole("throttle", throttleArgs{PID: h.Cmd.Process.Pid, Percent: h.cpuPercent})
	if h.Cores != "" {
		h.setCores(h.throttle.Cmd.Process.Pid, h.Cores)
	}
}

// liftCPULimit undoes limitCPU.
func (h *fleetHub) liftCPULimit() {
	if h.throttle != nil {
		h.throttle.Finish(nil)
		h.throttle = nil
	}
}

type throttleArgs struct{ PID, Percent int }

// throttle is a role that lets a process run for only a part of the time, as a container's CPU limit does.
// It uses signals, because a test may not be allowed to create control groups.
func throttle(args throttleArgs) (_ struct{}, err error) {
	const period, niceness = 50 * time.Millisecond, -15
	process, err := os.FindProcess(args.PID)
	if err != nil {
		return struct{}{}, err
	}
	runtime.LockOSThread() // This thread must preempt the process that it stops.
	err = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), niceness)
	var done atomic.Bool
	go func() {
		lab.AwaitFinish()
		done.Store(true)
	}()
	lab.SignalReady()
	for running := period * time.Duration(args.Percent) / 100; err == nil && !done.Load(); {
		sleepInKernel(running)
		_ = process.Signal(unix.SIGSTOP) // The next signal fails too.
		sleepInKernel(period - running)
		err = process.Signal(unix.SIGCONT)
	}
	return struct{}{}, err
}

// sleepInKernel is like [time.Sleep], but needs no other thread to wake the caller.
func sleepInKernel(d time.Duration) {
	left := unix.NsecToTimespec(d.Nanoseconds())
	for unix.Nanosleep(&left, &left) == unix.EINTR {
		continue
	}
}
