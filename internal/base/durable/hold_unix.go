//go:build unix

package durable

import (
	"errors"
	"os"
	"syscall"
)

// hold marks a temporary file as in use until release is called or the process dies. The mark outlasts
// the closing of f.
func hold(f *os.File) (release func()) {
	syscall.ForkLock.RLock() // A child process must not inherit the descriptor.
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Dup(int(f.Fd()))
	if err != nil {
		return func() {}
	}
	syscall.CloseOnExec(fd)
	_ = syscall.Flock(fd, syscall.LOCK_EX) // Where locks do not work, isHeld fails too.
	return func() { syscall.Close(fd) }
}

// isHeld reports whether a writer holds a file, if that can be found out.
func isHeld(dir Dir, name string) (held, known bool) {
	f, err := dir.OpenFile(name, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false, false
	}
	defer f.Close()
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	held = errors.Is(err, syscall.EWOULDBLOCK)
	return held, held || err == nil
}
