package replica

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
)

const (
	lockFile = "lock"
	nextFile = "lock.next"
	lockPoll = 5 * time.Millisecond
	// maxLockWait exceeds the 90 seconds for which an NFS server usually keeps the locks of a failed host.
	maxLockWait = 2 * time.Minute
	// maxCallWait is how long a cancelled attempt may take to return from its system calls.
	maxCallWait = time.Second
)

// ErrLocked reports that the wait for the lock has ended without it.
var ErrLocked = errors.New("another replica or command holds the lock, or the file server does not answer")

// A Locker takes the lock of a directory. It is safe for concurrent use.
type Locker struct {
	dir Dir
	// turn admits one attempt or holder at a time, so a file server that hangs blocks only one thread.
	turn chan struct{}
	// tryLock returns ErrLocked if the file is locked already.
	tryLock func(*os.File) error
}

// NewLocker returns a locker for a directory.
func NewLocker(dir Dir) *Locker {
	return &Locker{dir: dir, turn: make(chan struct{}, 1), tryLock: tryLock}
}

// A Lock excludes the other writers of a hub's files, until it is released or the process dies.
type Lock struct {
	file    *os.File // file is nil if a single hub goes on without locks.
	release func()
}

// LockHub takes a hub's lock for a command, which then sees the changes of all earlier holders.
func LockHub(ctx context.Context, cfg *config.Config) (*Lock, error) {
	lock, err := NewLocker(DirOf(cfg)).Lock(ctx)
	if err != nil {
		return nil, err
	}
	Revalidate(cfg.PeersDir)
	Revalidate(filepath.Dir(cfg.File()))
	return lock, nil
}

// Lock waits for the lock until ctx ends, and for two minutes at most. If the directory cannot be locked at all,
// Lock succeeds only for a hub without replicas.
func (l *Locker) Lock(ctx context.Context) (*Lock, error) {
	if l.dir == "" {
		return &Lock{release: func() {}}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxLockWait)
	defer cancel()
	lock, err := l.await(ctx)
	if err != nil {
		return nil, fmt.Errorf("locking %s: %w", l.dir.path(lockFile), err)
	}
	return lock, nil
}

// await leaves the system calls to another goroutine, because they cannot be interrupted on NFS. Unless they hang,
// that goroutine creates no file after await has returned.
func (l *Locker) await(ctx context.Context) (*Lock, error) {
	select {
	case l.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ErrLocked
	}
	lock := new(Lock)
	lock.release = sync.OnceFunc(func() {
		if lock.file != nil {
			lock.file.Close()
		}
		<-l.turn
	})
	result := make(chan error)
	abandoned := make(chan struct{})
	go func() {
		var err error
		lock.file, err = l.acquire(ctx)
		if err != nil {
			lock.Release()
		}
		select {
		case result <- err:
		case <-abandoned:
			lock.Release()
		}
	}()
	select {
	case err := <-result:
		return lock, err
	case <-ctx.Done():
	}
	select {
	case err := <-result:
		return lock, err
	case <-time.After(maxCallWait):
		close(abandoned)
		return nil, ErrLocked
	}
}

// acquire returns the locked file, or nil if the hub may go on without one.
func (l *Locker) acquire(ctx context.Context) (*os.File, error) {
	// Without this first lock, a busy replica would take the second again before any other had polled it.
	f, err := l.openLocked(ctx, nextFile)
	if err == nil {
		defer f.Close()
		f, err = l.openLocked(ctx, lockFile)
	}
	switch {
	case err == nil, errors.Is(err, ErrLocked):
		return f, err
	case !l.dir.provesUnshared(ctx):
		return nil, fmt.Errorf("%w; the replicas in %s need a file system with locks", err, l.dir.path(heartbeatDir))
	}
	return nil, nil
}

func (l *Locker) openLocked(ctx context.Context, name string) (*os.File, error) {
	f, err := l.open(name)
	if err != nil {
		return nil, err
	}
	err = l.tryLock(f)
	for errors.Is(err, ErrLocked) && ctx.Err() == nil {
		select {
		case <-time.After(lockPoll):
			err = l.tryLock(f)
		case <-ctx.Done():
		}
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// open opens or creates a lock file. Other users cannot open it, so they cannot hold up the hub.
func (l *Locker) open(name string) (*os.File, error) {
	dir, err := os.OpenRoot(string(l.dir))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	f, err := dir.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return dir.OpenFile(name, os.O_RDWR, 0)
	}
	if err != nil {
		return nil, err
	}
	if err := durable.InheritOwner(dir, f.Chown); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Release lets the next writer go on. Further calls do nothing.
func (l *Lock) Release() { l.release() }

// Check fails if the lock has been lost. That happens if its file is deleted, or if an NFS server has not heard from
// this host for too long. The server then refuses writes to the file; see "Lost locks" in fcntl(2).
func (l *Lock) Check() error {
	if l.file == nil {
		return nil
	}
	_, err := l.file.WriteAt([]byte{'\n'}, 0)
	if err == nil {
		err = l.file.Sync()
	}
	held, _ := l.file.Stat() // After an error, the files do not count as the same.
	named, _ := os.Stat(l.file.Name())
	if errors.Is(err, syscall.EIO) || !os.SameFile(held, named) {
		return fmt.Errorf("the lock %s has been lost", l.file.Name())
	}
	return nil
}
