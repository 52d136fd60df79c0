//go:build unix

package durable

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

const (
	// maxLockWait is finite because every user who can read a directory can also lock it.
	maxLockWait = time.Minute
	lockPoll    = 10 * time.Millisecond
)

// LockDir waits until no other caller, in any process, is editing files in the directory of path. The lock
// lasts until done is called or the process dies. If the directory cannot be locked in time, the caller
// continues without the lock.
func LockDir(ctx context.Context, path string) (done func()) {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, maxLockWait)
	defer cancel()
	for ctx.Err() == nil &&
		errors.Is(syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		time.Sleep(lockPoll)
	}
	return func() { dir.Close() }
}
