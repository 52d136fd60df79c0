package lab

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/engine/logs/logtest"
)

// A Process is a child process that is killed when its test ends.
type Process struct {
	T    *testing.T
	Name string
	Cmd  *exec.Cmd
	Log  logtest.Buffer
	Done chan struct{}
	Err  error // Err is the result of Wait. It is valid once Done is closed.
}

// Launch starts cmd. It is killed when the test ends, or the test's process
// does; its output is shown if the test fails.
func Launch(t *testing.T, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{T: t, Name: name, Cmd: cmd, Done: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = &p.Log
	}
	cmd.Stderr = &p.Log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	go func() {
		p.Err = cmd.Wait()
		close(p.Done)
	}()
	t.Cleanup(func() {
		p.Stop(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("---- %s ----\n%s", name, Tail(p.Log.String(), 60))
		}
	})
	return p
}

// Stop sends a signal and waits until the process is gone.
func (p *Process) Stop(sig syscall.Signal) {
	select {
	case <-p.Done:
		return
	default:
	}
	_ = p.Cmd.Process.Signal(sig)
	select {
	case <-p.Done:
	case <-time.After(HangGuard):
		p.T.Errorf("%s: still running %v after %v", p.Name, HangGuard, sig)
		_ = p.Cmd.Process.Kill()
		<-p.Done
	}
}

// Running tells whether the process has not ended.
func (p *Process) Running() bool {
	select {
	case <-p.Done:
		return false
	default:
		return true
	}
}

// Tail returns the last n lines of s.
func Tail(s string, n int) string {
	lines := strings.Split(strings.TrimRight(s, "\n"), "\n")
	if len(lines) > n {
		lines = append([]string{fmt.Sprintf("(%d lines before)", len(lines)-n)}, lines[len(lines)-n:]...)
	}
	return strings.Join(lines, "\n")
}

// Memory returns the process's resident bytes.
func (p *Process) Memory() int {
	p.T.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	if err != nil {
		p.T.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		var kb int
		if _, err := fmt.Sscanf(line, "VmRSS: %d kB", &kb); err == nil {
			return kb << 10
		}
	}
	p.T.Fatal("no VmRSS")
	return 0
}

// CPUTime returns the CPU time of all the process's threads. It reads the process's CPU clock
// (clock_getcpuclockid(3)), because /proc/PID/stat is rounded to ticks of 10 ms.
func (p *Process) CPUTime() time.Duration {
	p.T.Helper()
	const schedulerClock = 2 // This is the kernel's CPUCLOCK_SCHED.
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^p.Cmd.Process.Pid<<3|schedulerClock), &used); err != nil {
		p.T.Fatalf("the CPU clock of %s: %v", p.Name, err)
	}
	return time.Duration(used.Nano())
}

// AwaitOutput waits until the process has printed the text n times.
func (p *Process) AwaitOutput(text string, n int) {
	p.T.Helper()
	Eventually(p.T, HangGuard, func() string {
		return MissingUnless(strings.Count(p.Log.String(), text) >= n, fmt.Sprintf("%s has not printed %q %d times", p.Name, text, n))
	})
}

// WaitSaid waits until the process has written a text.
func (p *Process) WaitSaid(text string) {
	p.T.Helper()
	Eventually(p.T, HangGuard, func() string {
		return MissingUnless(strings.Contains(p.Log.String(), text), p.Name+" has not said "+text)
	})
}

// RunFor runs a command, but no longer than a limit.
func RunFor(cmd *exec.Cmd, limit time.Duration) ([]byte, error) {
	timer := time.AfterFunc(limit, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	return cmd.CombinedOutput()
}

// Freeze stops the process for a time.
func (p *Process) Freeze(length time.Duration) {
	_ = p.Cmd.Process.Signal(syscall.SIGSTOP)
	time.Sleep(length)
	_ = p.Cmd.Process.Signal(syscall.SIGCONT)
}
