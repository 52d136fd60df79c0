package ledger

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
)

// A ledgerFile is the state of a ledger's file. The file is replaced as a whole, so a crash or a
// full disk leaves the last version intact. Another file beside it holds the lock.
type ledgerFile struct {
	path string
	// lock is nil until the ledger has read the file, or found it absent, and may replace it.
	lock *os.File
	// refused is true if the file is not the ledger's to replace. Only a reload tries again.
	refused bool
	// borrowed is the digest of the text that was read from storage that was not writable, if any.
	borrowed *[sha256.Size]byte
	// damage reports a damaged file that was renamed, until the next reload.
	damage error
}

func (f *ledgerFile) isWanted() bool { return f.path != "" && !f.refused }

func (f *ledgerFile) close() {
	if f.lock != nil {
		f.lock.Close()
	}
	*f = ledgerFile{}
}

// open makes path the ledger's file. The caller holds fileMu.
func (l *Ledger) open(path string) error {
	f := &l.file
	f.damage = nil
	f.refused = false
	if f.lock != nil && f.path == path {
		if l.schedule.failed {
			return l.write()
		}
		return nil
	}
	if _, err := os.Lstat(path); f.lock != nil && err == nil {
		l.log.Warn("the peers' bills stay in their file until a restart, because the new one exists",
			"file", f.path, "new", path)
		return nil
	}
	if f.lock != nil { // The bills move to the new file.
		f.close()
		l.mu.Lock()
		l.changed = true
		l.mu.Unlock()
	}
	f.path = path
	return l.acquire()
}

// acquire locks and reads the file. If the storage is not writable, it still reads the file, so
// that the bills continue. The caller holds fileMu.
func (l *Ledger) acquire() error {
	f := &l.file
	var lock *os.File
	lockErr := durable.MkdirAll(filepath.Dir(f.path), 0o755)
	if lockErr == nil {
		lock, lockErr = durable.OpenAlone(f.path + ".lock")
	}
	if errors.Is(lockErr, durable.ErrInUse) {
		f.refused = true
		return fmt.Errorf("%w; give this gateway's state_file another directory, and restart", lockErr)
	}
	err := l.load()
	if lockErr != nil {
		return lockErr
	}
	if errors.Is(err, errDamaged) {
		err = l.setAside(err)
	}
	if err != nil {
		lock.Close()
		f.refused = true
		return fmt.Errorf("%w; correct that or move the file away, and reload", err)
	}
	f.lock = lock
	f.borrowed = nil
	return nil
}

// load adds the file's bills to the ledger, unless it has done so before.
func (l *Ledger) load() error {
	f := &l.file
	if info, err := os.Stat(f.path); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", f.path)
	}
	text, err := boundedfile.Read(f.path, maxFileSize)
	if err != nil {
		return err
	}
	digest := sha256.Sum256(text)
	if f.borrowed != nil && *f.borrowed == digest {
		return nil
	} else if f.borrowed != nil {
		return fmt.Errorf("%s has changed since this gateway read it", f.path)
	}
	stored, err := parseSheet(text)
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	f.borrowed = &digest
	l.mu.Lock()
	defer l.mu.Unlock()
	l.continueFrom(stored)
	return nil
}

// setAside renames a damaged file, without replacing one that was set aside earlier.
func (l *Ledger) setAside(damage error) error {
	name := l.file.path + ".damaged"
	for n := 2; ; n++ {
		if _, err := os.Lstat(name); err != nil {
			break
		}
		name = fmt.Sprint(l.file.path, ".damaged", n)
	}
	if err := os.Rename(l.file.path, name); err != nil {
		return fmt.Errorf("%v, and cannot be renamed: %w", damage, err)
	}
	l.file.damage = fmt.Errorf("counting restarted at zero, and the old file is now %s: %w", name, damage)
	return nil
}

// save writes the file and reports the result. The caller holds fileMu.
func (l *Ledger) save() (err error) {
	if l.file.lock == nil {
		err = l.acquire()
	}
	if err == nil {
		err = l.write()
	}
	l.report(err)
	return err
}

func (l *Ledger) write() error {
	l.mu.Lock()
	snapshot := l.sheet.snapshot()
	l.changed = false
	l.unsaved = 0
	l.mu.Unlock()
	text, err := appendSheet(nil, snapshot)
	if err == nil && len(text) > maxFileSize {
		err = &boundedfile.TooLargeError{Limit: maxFileSize}
	}
	if err == nil {
		err = durable.Replace(l.file.path, text, nil)
	}
	if err != nil {
		l.mu.Lock()
		l.changed = true
		l.mu.Unlock()
	}
	return err
}

// report sets the ledger's fault from the result of opening or writing the file, and logs a new one.
func (l *Ledger) report(err error) {
	var fault string
	if err != nil {
		fault = "not saved: " + err.Error()
	} else if l.file.damage != nil {
		fault = l.file.damage.Error()
	}
	l.mu.Lock()
	isNew := fault != "" && fault != l.fault
	l.fault = fault
	l.mu.Unlock()
	if isNew {
		l.log.Warn("the peers' bills cannot be kept", "why", fault)
	}
}
