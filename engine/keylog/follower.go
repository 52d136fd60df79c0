//go:build linux

package keylog

import (
	"fmt"
	"io/fs"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/usertext"
)

const (
	// pollInterval is the time between background reads. The value is not
	// critical: a lookup triggers its own read, so this only determines how long
	// a secret stays in the file before it is erased.
	pollInterval = 100 * time.Millisecond
	// maxReadBatch limits the bytes that one batch reads, because a lookup waits
	// for it. A full batch takes 1 to 3 ms and holds the secrets of 300
	// connections.
	maxReadBatch = 256 << 10
	// rotatedFor is how long a rotated file is still read after it last grew.
	// Servers such as nginx and HAProxy write to the old file until logrotate
	// signals them.
	rotatedFor = time.Minute
	// maxRotated limits the number of open rotated files. At the limit, the
	// oldest is closed.
	maxRotated = 4
)

// A Follower reads a key log as it grows. It is safe for concurrent use.
type Follower struct {
	cfg   FileConfig
	store *Store
	stop  chan struct{}
	ended sync.WaitGroup

	mu      sync.Mutex
	current *file // current is the file at the configured path, or nil.
	rotated []*file
	status  FileStatus
	closed  bool
}

// newFollower reads the file's existing contents and starts polling it.
func newFollower(s *Store, c FileConfig) *Follower {
	f := &Follower{cfg: c, store: s, stop: make(chan struct{}), status: FileStatus{Path: c.Path}}
	f.catchUp()
	f.ended.Go(f.poll)
	return f
}

// Inspect returns the status that a Follower would report, without reading the
// file. Grew is the modification time, unless the file is empty.
func Inspect(c FileConfig) FileStatus {
	f := &Follower{cfg: c, status: FileStatus{Path: c.Path}}
	f.status.Fault = f.openCurrent()
	if t := f.current; t != nil {
		if t.stat.Size > 0 {
			f.status.Grew = time.Unix(t.stat.Mtim.Unix())
		}
		t.close()
	}
	return f.status
}

// poll reads new lines every pollInterval until the Follower is closed.
func (f *Follower) poll() {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-f.stop:
			return
		case <-tick.C:
			f.catchUp()
		}
	}
}

// catchUp reads batches until no data is left or the Follower is closed.
func (f *Follower) catchUp() {
	for f.readBatch() {
		select {
		case <-f.stop:
			return
		default:
		}
	}
}

// Look reads up to 256 KiB of new data. Unless more was pending, the Store then
// has every line that was in the file when Look was called.
func (f *Follower) Look() { f.readBatch() }

// readBatch reads up to maxReadBatch bytes from the rotated and current files,
// and reports whether more may be pending.
func (f *Follower) readBatch() (more bool) {
	f.mu.Lock()
	if f.closed {
		f.mu.Unlock()
		return false
	}
	before := f.status
	fault := f.openCurrent()
	left := maxReadBatch
	kept := f.rotated[:0]
	for _, r := range f.rotated {
		left -= f.read(r, left)
		if time.Since(r.grew) < rotatedFor {
			kept = append(kept, r)
		} else {
			r.close()
		}
	}
	clear(f.rotated[len(kept):])
	f.rotated = kept
	if c := f.current; c != nil && fault == nil {
		left -= f.read(c, left)
		fault = c.fault()
	}
	f.status.Fault = fault
	after := f.status
	f.mu.Unlock()
	if f.cfg.Changed != nil && errorText(before.Fault) != errorText(after.Fault) {
		f.cfg.Changed(after)
	}
	return left <= 0
}

// read adds up to limit bytes from a file to the Store, updates the status, and
// returns the number of bytes read.
func (f *Follower) read(t *file, limit int) int {
	n := t.read(limit, func(b []byte, ok bool) { f.store.addLine(b, ok, source{f.cfg.Path, &t.lines, true}) })
	if n > 0 {
		t.grew = time.Now()
		f.status.Grew = t.grew
		f.status.Bytes += uint64(n)
	}
	if f.cfg.Empty {
		t.erase()
	}
	return n
}

// openCurrent opens the file at the configured path, unless it is open already.
// It returns an error if the file is missing or unusable.
func (f *Follower) openCurrent() error {
	var at unix.Stat_t
	err := unix.Lstat(f.cfg.Path, &at)
	if c := f.current; c != nil {
		if err == nil && at.Dev == c.stat.Dev && at.Ino == c.stat.Ino {
			return checkMode(f.cfg.Path, &at) // The permissions may have changed.
		}
		f.rotate()
	}
	if err != nil {
		return &fs.PathError{Op: "open", Path: f.cfg.Path, Err: err}
	}
	if err := checkMode(f.cfg.Path, &at); err != nil {
		return err
	}
	t, err := openFile(f.cfg.Path, f.cfg.Empty)
	if err != nil {
		return err
	}
	f.current = t
	f.status.Opened++
	f.status.OnDisk = t.onDisk
	return nil
}

// rotate moves the current file to the list of rotated files.
func (f *Follower) rotate() {
	if len(f.rotated) == maxRotated {
		f.rotated[0].close()
		f.rotated = append(f.rotated[:0], f.rotated[1:]...)
	}
	f.current.grew = time.Now()
	f.rotated = append(f.rotated, f.current)
	f.current = nil
}

// Status returns the state of the key log.
func (f *Follower) Status() FileStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.status
}

// close stops polling and closes all files.
func (f *Follower) close() {
	close(f.stop)
	f.ended.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for _, r := range f.rotated {
		r.close()
	}
	if f.current != nil {
		f.current.close()
	}
	f.rotated = nil
	f.current = nil
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// checkMode rejects a key log that is not a regular file or that other users
// can access. A reader could decrypt the connections, and a writer could plant
// false secrets. Group access is allowed, because the broker and the gateway
// may run as different users.
func checkMode(path string, s *unix.Stat_t) error {
	switch kind := s.Mode & unix.S_IFMT; {
	case kind == unix.S_IFLNK:
		return fmt.Errorf("%w: %s is a symbolic link; specify its target", ErrRefused, path)
	case kind != unix.S_IFREG:
		return fmt.Errorf("%w: %s is not a regular file", ErrRefused, path)
	case s.Mode&0o007 != 0:
		return fmt.Errorf("%w: other users can read or write %s (mode %04o); use mode 620 with the broker's group, or run: chmod 600 %s",
			ErrRefused, path, s.Mode&0o777, usertext.ShellQuote(path))
	}
	return nil
}
