//go:build unix

package replica

import (
	"errors"
	"os"
	"syscall"
)

func tryLock(f *os.File) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	// An SMB mount reports a conflict as EACCES.
	if errors.Is(err, syscall.EWOULDBLOCK) || errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.EINTR) {
		return ErrLocked
	}
	return err
}
