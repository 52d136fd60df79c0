package e2e

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"golang.org/x/sys/unix"

	"sheaf/engine/logs/logtest"
)

// A process is a child process that is killed when its test ends.
type process struct {
	t    *testing.T
	name string
	cmd  *exec.Cmd
	log  logtest.Buffer
	done chan struct{}
	err  error // err is the result of Wait. It is valid once done is closed.
}

// launch starts cmd. It is killed when the test ends, or the test's process
// does; its output is shown if the test fails.
func launch(t *testing.T, name string, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{t: t, name: name, cmd: cmd, done: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = &p.log
	}
	cmd.Stderr = &p.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	t.Cleanup(func() {
		p.end(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("---- %s ----\n%s", name, tail(p.log.String(), 60))
		}
	})
	return p
}

// end sends a signal and waits until the process is gone.
func (p *process) end(sig syscall.Signal) {
	select {
	case <-p.done:
		return
	default:
	}
	_ = p.cmd.Process.Signal(sig)
	select {
	case <-p.done:
	case <-time.After(hangGuard):
		p.t.Errorf("%s: still running %v after %v", p.name, hangGuard, sig)
		_ = p.cmd.Process.Kill()
		<-p.done
	}
}

// running tells whether the process has not ended.
func (p *process) running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// tail returns the last n lines of s.
func tail(s string, n int) string {
	lines := strings.Split(strings.TrimRight(s, "\n"), "\n")
	if len(lines) > n {
		lines = append([]string{fmt.Sprintf("(%d lines before)", len(lines)-n)}, lines[len(lines)-n:]...)
	}
	return strings.Join(lines, "\n")
}

// A helper is a copy of this test binary that runs a role in a network namespace.
type helper struct {
	*process
	stdin  io.WriteCloser
	lines  chan string
	result []byte // result is the last line of output. It is valid once lines is closed.
}

const (
	roleEnv = "SHEAF_E2E_ROLE"
	argsEnv = "SHEAF_E2E_ARGS"
	ready   = "ready" // A helper prints this line when it is ready.
)

// help starts a role and waits until it is ready.
func (n *node) help(role string, args any) *helper {
	t := n.lab.t
	t.Helper()
	b, err := json.Marshal(args)
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := n.command(self)
	cmd.Env = append(os.Environ(), roleEnv+"="+role, argsEnv+"="+string(b), fmt.Sprint(seedEnv, "=", n.lab.helpers.Add(1)))
	h := &helper{lines: make(chan string, 16)}
	out, w := io.Pipe()
	cmd.Stdout = w
	if h.stdin, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	h.process = launch(t, role+" in "+n.name, cmd)
	go func() {
		<-h.done
		w.Close()
	}()
	go func() {
		defer close(h.lines)
		lines := bufio.NewScanner(out)
		lines.Buffer(nil, 64<<20)
		for lines.Scan() {
			if s := lines.Text(); s == ready {
				h.lines <- s
			} else {
				h.result = []byte(s)
			}
		}
	}()
	h.waitReady()
	return h
}

// waitReady waits until the helper says that it is ready.
func (h *helper) waitReady() {
	h.t.Helper()
	select {
	case s := <-h.lines:
		if s != ready {
			h.t.Fatalf("%s ended before it was ready", h.name)
		}
	case <-time.After(longestTimer + hangGuard):
		h.t.Fatalf("%s does not become ready", h.name)
	}
}

// finish tells the helper to come to an end, and waits for its result.
func (h *helper) finish(result any) {
	h.t.Helper()
	h.stdin.Close()
	h.wait(result)
}

// wait waits until the helper ends by itself, and reads its result.
func (h *helper) wait(result any) {
	h.t.Helper()
	select {
	case <-h.lines: // The helper has closed its output.
	case <-time.After(longestTimer + hangGuard):
		h.t.Fatalf("%s does not end", h.name)
	}
	<-h.done
	if h.err != nil {
		h.t.Fatalf("%s: %v", h.name, h.err)
	}
	if result != nil {
		if err := json.Unmarshal(h.result, result); err != nil {
			h.t.Fatalf("%s: %q: %v", h.name, h.result, err)
		}
	}
}

// roles lists the functions that this binary can run as a helper process.
var roles = map[string]func(args []byte) (result any, err error){
	"subscribe": role(subscribe),
	"publish":   role(publish),
	"report":    role(reportTelemetry),
	"play":      role(play),
	"fetch":     role(fetch),
	"resume":    role(resumeMany),
	"relay":     role(relay),
	"proxied":   role(plainServer),
	"odd":       role(sendOdd),
	"connect":   role(connectMany),
	"refused":   role(dialRefused),
	"inject":    role(inject),
	"stranger":  role(beStrange),
	"hostile":   role(beHostile),
	"storm":     role(storm),
	"sink":      role(countDatagrams),
	"name":      role(name),
	"fleet":     role(runFleet),
	"throttle":  role(throttle),

	"besiege":       role(besiege),
	"call-first":    role(callFirst),
	"time-connects": role(timeConnects),
}

func role[A, R any](f func(A) (R, error)) func([]byte) (any, error) {
	return func(b []byte) (any, error) {
		var args A
		if err := json.Unmarshal(b, &args); err != nil {
			return nil, err
		}
		return f(args)
	}
}

func TestMain(m *testing.M) {
	name := os.Getenv(roleEnv)
	if name == "" {
		if os.Getenv("E2E") != "" {
			if err := isolate(); err != nil {
				log.Fatalf("end to end: needs root for an empty network namespace: %v", err)
			}
		}
		_ = flag.Set("test.parallel", sideBySideMost) // unless the command line says otherwise
		code := m.Run()
		removeProgram()
		removeImages()
		os.Exit(code)
	}
	f := roles[name]
	if f == nil {
		fmt.Fprintf(os.Stderr, "no role %q\n", name)
		os.Exit(2)
	}
	mqtt.ERROR = log.New(os.Stderr, "", 0)
	result, err := f([]byte(os.Getenv(argsEnv)))
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
	_ = json.NewEncoder(os.Stdout).Encode(result)
}

// sayReady signals from a helper that the test may proceed.
func sayReady() { fmt.Println(ready) }

// untilTold blocks until the test closes the helper's standard input.
func untilTold() { _, _ = io.Copy(io.Discard, os.Stdin) }

// memory returns the process's resident bytes.
func (p *process) memory() int {
	p.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		p.t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		var kb int
		if _, err := fmt.Sscanf(line, "VmRSS: %d kB", &kb); err == nil {
			return kb << 10
		}
	}
	p.t.Fatal("no VmRSS")
	return 0
}

// processor returns the CPU time of all the process's threads. It reads the process's CPU clock
// (clock_getcpuclockid(3)), because /proc/PID/stat is rounded to ticks of 10 ms.
func (p *process) processor() time.Duration {
	p.t.Helper()
	const schedulerClock = 2 // This is the kernel's CPUCLOCK_SCHED.
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^p.cmd.Process.Pid<<3|schedulerClock), &used); err != nil {
		p.t.Fatalf("the CPU clock of %s: %v", p.name, err)
	}
	return time.Duration(used.Nano())
}
