//go:build linux

package lab

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"
)

// A RoleProcess is a copy of this test binary that runs a role in a network namespace.
type RoleProcess struct {
	*Process
	Stdin  io.WriteCloser
	lines  chan string
	Result []byte // Result is the last line of output. It is valid once lines is closed.
}

const (
	roleEnv = "SHEAF_E2E_ROLE"
	argsEnv = "SHEAF_E2E_ARGS"
	ready   = "ready" // A role prints this line when it is ready.
)

// StartRole starts a role and waits until it is ready.
func (n *Node) StartRole(role string, args any) *RoleProcess {
	t := n.Lab.T
	t.Helper()
	b, err := json.Marshal(args)
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := n.Command(self)
	cmd.Env = append(os.Environ(), roleEnv+"="+role, argsEnv+"="+string(b),
		fmt.Sprint(seedEnv, "=", n.Lab.rolesStarted.Add(1)))
	h := &RoleProcess{lines: make(chan string, 16)}
	out, w := io.Pipe()
	cmd.Stdout = w
	if h.Stdin, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	h.Process = Launch(t, role+" in "+n.Name, cmd)
	go func() {
		<-h.Done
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
				h.Result = []byte(s)
			}
		}
	}()
	h.WaitReady()
	return h
}

// WaitReady waits until the role says that it is ready.
func (h *RoleProcess) WaitReady() {
	h.T.Helper()
	select {
	case s := <-h.lines:
		if s != ready {
			h.T.Fatalf("%s ended before it was ready", h.Name)
		}
	case <-time.After(LongestTimer + HangGuard):
		h.T.Fatalf("%s does not become ready", h.Name)
	}
}

// Finish tells the role to come to an end, and waits for its result.
func (h *RoleProcess) Finish(result any) {
	h.T.Helper()
	h.Stdin.Close()
	h.Wait(result)
}

// Wait waits until the role ends by itself, and reads its result.
func (h *RoleProcess) Wait(result any) {
	h.T.Helper()
	select {
	case <-h.lines: // The role has closed its output.
	case <-time.After(LongestTimer + HangGuard):
		h.T.Fatalf("%s does not end", h.Name)
	}
	<-h.Done
	if h.Err != nil {
		h.T.Fatalf("%s has failed: %v", h.Name, h.Err)
	}
	if result != nil {
		if err := json.Unmarshal(h.Result, result); err != nil {
			h.T.Fatalf("%s: parsing its result %q: %v", h.Name, h.Result, err)
		}
	}
}

// SignalReady signals from a role that the test may proceed.
func SignalReady() { fmt.Println(ready) }

// AwaitFinish blocks until the test closes the role's standard input.
func AwaitFinish() { _, _ = io.Copy(io.Discard, os.Stdin) }
