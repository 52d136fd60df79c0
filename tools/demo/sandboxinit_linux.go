package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
)

// launcherDescriptor is init's end of the launcher's pipe.
const launcherDescriptor = 3

// A shell has these exit codes for a command that it cannot start.
const (
	codeNotExecutable = 126
	codeNotFound      = 127
)

// A sandboxInit is process 1 of the sandbox. It waits for all processes, so the program must start them only
// through its methods.
type sandboxInit struct {
	mu sync.Mutex
	// exits has a channel for the exit code of each running child, by process ID.
	exits map[int]chan<- int
	// forward sends a signal to the user's command. It is nil before the command starts,
	// when a signal ends the sandbox.
	forward func(syscall.Signal)
}

// enterSandbox sets up the sandbox in the process for which isSandboxInit is true.
func enterSandbox() (*sandboxInit, error) {
	in := &sandboxInit{exits: map[int]chan<- int{}}
	syscall.CloseOnExec(launcherDescriptor)
	go in.followLauncher(os.NewFile(launcherDescriptor, "launcher"))
	go in.followGroup(catchSignals())
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	go func() {
		for range ended {
			in.reap()
		}
	}()
	if err := mountPrivate(); err != nil {
		return nil, fmt.Errorf("%w: %w", errNamespacesRefused, err)
	}
	return in, nil
}

// followLauncher forwards the launcher's signals, and ends the sandbox when the launcher has gone.
func (in *sandboxInit) followLauncher(pipe *os.File) {
	var number [1]byte
	for {
		if _, err := pipe.Read(number[:]); err != nil {
			os.Exit(signalCode(syscall.SIGKILL))
		}
		s := syscall.Signal(number[0])
		forward := in.forwarder()
		if forward == nil {
			os.Exit(signalCode(s))
		}
		forward(s)
	}
}

// followGroup lets the signals of init's process group, such as Ctrl-C, end the set-up. A command gets them itself.
func (in *sandboxInit) followGroup(signals <-chan os.Signal) {
	for s := range signals {
		if in.forwarder() == nil {
			os.Exit(signalCode(s.(syscall.Signal)))
		}
	}
}

func (in *sandboxInit) forwarder() func(syscall.Signal) {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.forward
}

// reap collects the processes that have ended, including the orphans that init has inherited.
func (in *sandboxInit) reap() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for {
		var status syscall.WaitStatus
		pid, _ := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if pid <= 0 {
			return
		}
		if exit, ok := in.exits[pid]; ok {
			exit <- exitCode(status)
			delete(in.exits, pid)
		}
	}
}

// start starts a child, and returns a channel for its exit code. Only the user's command has a forward function.
func (in *sandboxInit) start(cmd *exec.Cmd, forward func(syscall.Signal)) (<-chan int, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	exit := make(chan int, 1)
	in.exits[cmd.Process.Pid] = exit
	if forward != nil {
		in.forward = forward
	}
	return exit, nil
}

// StartDaemon starts a process that the terminal's signals do not reach, and returns a channel for its exit code.
func (in *sandboxInit) StartDaemon(cmd *exec.Cmd) (<-chan int, error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return in.start(cmd, nil)
}

// Run runs the user's command, and returns the exit code that a shell would report, also with an error.
// The command stays in the launcher's process group, so that pipelines and Ctrl-Z work as usual.
func (in *sandboxInit) Run(cmd *exec.Cmd) (int, error) {
	return in.run(cmd, func(s syscall.Signal) { _ = cmd.Process.Signal(s) })
}

// RunShell is like Run, for a shell that reads its commands from the standard input.
func (in *sandboxInit) RunShell(cmd *exec.Cmd) (int, error) {
	if _, err := foregroundGroup(os.Stdin); err != nil {
		return in.Run(cmd)
	}
	// Job control needs a process group that has an ID in the sandbox. An interactive shell ends only on SIGHUP.
	cmd.SysProcAttr = &syscall.SysProcAttr{Foreground: true, Ctty: syscall.Stdin}
	return in.run(cmd, func(syscall.Signal) { _ = cmd.Process.Signal(syscall.SIGHUP) })
}

func (in *sandboxInit) run(cmd *exec.Cmd, forward func(syscall.Signal)) (int, error) {
	exit, err := in.start(withStandardFiles(cmd), forward)
	// Process 1 may now be in the terminal's background, or lose its reader. It must still return the command's code.
	signal.Ignore(syscall.SIGTTOU, syscall.SIGPIPE)
	switch {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return codeNotFound, err
	case err != nil:
		return codeNotExecutable, err
	}
	return <-exit, nil
}
