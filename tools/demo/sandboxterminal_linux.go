package main

import (
	"errors"
	"os"
	"os/signal"

	"golang.org/x/sys/unix"
)

// foregroundGroup returns the process group that owns a terminal. It fails unless the file is the controlling terminal.
func foregroundGroup(terminal *os.File) (int, error) {
	group, err := unix.IoctlGetUint32(int(terminal.Fd()), unix.TIOCGPGRP)
	return int(group), err
}

// isForeground reports whether this process gets the signals of a keyboard.
func isForeground() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer terminal.Close()
	group, err := foregroundGroup(terminal)
	return err == nil && group == unix.Getpgrp()
}

// awaitForeground stops a launcher that is a background job until the user resumes it in the foreground.
// RunShell cannot tell the difference, and would take the terminal away from the user's shell.
func awaitForeground() {
	// This is tcdrain(3), which raises SIGTTOU in the background. It fails if there is no terminal.
	_ = unix.IoctlSetInt(unix.Stdin, unix.TCSBRK, 1)
}

// reclaimTerminal takes the terminal back from a process group that has ended, so that a calling script can
// read from it again. A shell in the sandbox cannot give it back, because the launcher's group has no ID there.
func reclaimTerminal() {
	group, err := foregroundGroup(os.Stdin)
	if err != nil || !errors.Is(unix.Kill(-group, 0), unix.ESRCH) {
		return
	}
	signal.Ignore(unix.SIGTTOU)
	_ = unix.IoctlSetPointerInt(unix.Stdin, unix.TIOCSPGRP, unix.Getpgrp()) // This fails if the terminal has hung up.
}
