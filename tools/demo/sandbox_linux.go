package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// initVariable marks the process that launchSandbox has started. Its value is the launcher's user ID.
const initVariable = "SHEAF_DEMO_INIT"

// errNamespacesRefused means that the kernel has not created the namespaces, or does not let this user set them up.
var errNamespacesRefused = errors.New("cannot create private namespaces")

// isSandboxInit reports whether launchSandbox has started this process.
func isSandboxInit() bool { return os.Getpid() == 1 && os.Getenv(initVariable) != "" }

// isHostRoot reports whether root has started the program. Inside the sandbox, every user has the ID 0.
func isHostRoot() bool {
	if isSandboxInit() {
		return os.Getenv(initVariable) == "0"
	}
	return os.Geteuid() == 0
}

// launchSandbox runs this program again in a new sandbox, with the same arguments, and returns its exit code.
func launchSandbox() (int, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	initEnd, launcherEnd, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer initEnd.Close()
	defer launcherEnd.Close()

	cmd := withStandardFiles(exec.Command(self, os.Args[1:]...))
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", initVariable, os.Geteuid()))
	cmd.ExtraFiles = []*os.File{initEnd}
	cmd.SysProcAttr = namespaces()
	signals := catchSignals()
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("%w: %w", errNamespacesRefused, explainClone(err))
	}
	defer reclaimTerminal()
	go reportSignals(launcherEnd, signals)
	err = cmd.Wait()
	if cmd.ProcessState == nil {
		return 0, err
	}
	return exitCode(cmd.ProcessState.Sys().(syscall.WaitStatus)), nil
}

// namespaces returns the attributes of init. Root needs no user namespace, so sudo helps where those are forbidden.
func namespaces() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET}
	if !isHostRoot() {
		attr.Cloneflags |= syscall.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return attr
}

// explainClone reduces an error of clone(2) to its cause. ENOSPC has nothing to do with disks there.
func explainClone(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return errors.New("a limit in /proc/sys/user forbids them")
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return err
}

// catchSignals catches the signals that ask a program to end. Those that are ignored, as under nohup, stay ignored.
func catchSignals() <-chan os.Signal {
	ending := []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM}
	caught := make(chan os.Signal, len(ending))
	for _, s := range ending {
		if !signal.Ignored(s) {
			signal.Notify(caught, s)
		}
	}
	return caught
}

// reportSignals writes each signal as one byte. It leaves out the keyboard's signals, which the terminal
// also sends to the command. Many programs skip their clean-up after a second interrupt.
func reportSignals(pipe *os.File, signals <-chan os.Signal) {
	for s := range signals {
		if (s == syscall.SIGINT || s == syscall.SIGQUIT) && isForeground() {
			continue
		}
		_, _ = pipe.Write([]byte{byte(s.(syscall.Signal))}) // This fails only when init has gone.
	}
}

// withStandardFiles gives a command the input and output of this process.
func withStandardFiles(cmd *exec.Cmd) *exec.Cmd {
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd
}

// exitCode returns the code that a shell would report.
func exitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return signalCode(status.Signal())
	}
	return status.ExitStatus()
}

func signalCode(s syscall.Signal) int { return 128 + int(s) }
