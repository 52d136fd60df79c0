//go:build linux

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

	"sheaf/internal/testbed/logtest"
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
		t.Fatalf("starting %s: %v", name, err)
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
func (p *Process) Memory() int { return p.statusBytes("VmRSS") }

// AnonymousMemory returns the resident bytes that no file backs, and that the kernel therefore cannot simply drop.
func (p *Process) AnonymousMemory() int { return p.statusBytes("RssAnon") }

// FileBackedMemory returns the resident bytes of mapped files, such as the program itself.
// It includes files on a tmpfs.
func (p *Process) FileBackedMemory() int { return p.statusBytes("RssFile") + p.statusBytes("RssShmem") }

// statusBytes returns a size from the process's status file (proc_pid_status(5)).
func (p *Process) statusBytes(field string) int {
	p.T.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	if err != nil {
		p.T.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		var kb int
		if _, err := fmt.Sscanf(line, field+": %d kB", &kb); err == nil {
			return kb << 10
		}
	}
	p.T.Fatal("no " + field)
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

// AwaitOutput waits until the process has printed the text. An empty text matches any output.
func (p *Process) AwaitOutput(text string) {
	p.T.Helper()
	p.AwaitOutputCount(text, 1, HangGuard)
}

// AwaitOutputCount waits up to limit until the process has printed the text n times. It fails the
// test at once if the process exits without doing so.
func (p *Process) AwaitOutputCount(text string, n int, limit time.Duration) {
	p.T.Helper()
	Eventually(p.T, limit, func() string {
		running := p.Running() // This is read first, because the output is complete only after the exit.
		output := p.Log.String()
		count := strings.Count(output, text)
		if output != "" && count >= n {
			return ""
		}
		missing := fmt.Sprintf("%s has printed %q %d of %d times", p.Name, text, count, n)
		if !running {
			p.T.Fatalf("%s, and has exited: %v", missing, p.Err)
		}
		return missing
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
