package bill

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"sheaf/internal/base/durable"
)

// A file is written when the month has grown by one part in saveShare, or after saveEvery if it has
// changed at all. That bounds what a crash loses, and takes about 4,000 block writes a month at any
// rate of traffic.
const (
	saveShare = 100
	saveEvery = 15 * time.Minute
)

// A File is a month file that is open for this process alone. It is not safe for concurrent use.
type File struct {
	file    *os.File
	saved   Record
	savedAt time.Time
}

// OpenFile opens the month file at path, and creates it and its directory if necessary. A damaged file is
// renamed with the suffix ".damaged". OpenFile then returns both a new file and an error.
func OpenFile(path string, now time.Time) (*File, error) {
	f, err := openAlone(path)
	if err != nil {
		return nil, err
	}
	r, damage := load(f)
	if damage != nil {
		f.Close()
		if !errors.Is(damage, errDamaged) {
			return nil, damage
		}
		if err := os.Rename(path, path+".damaged"); err != nil {
			return nil, fmt.Errorf("%v, and cannot be renamed: %w", damage, err)
		}
		if f, err = openAlone(path); err != nil {
			return nil, err
		}
	}
	return &File{file: f, saved: r, savedAt: now}, damage
}

func openAlone(path string) (*os.File, error) {
	if err := durable.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := durable.OpenAlone(path)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncParent(path); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// ReadRecord returns the record of a month file that may be in use.
func ReadRecord(path string) (Record, error) {
	f, err := os.Open(path)
	if err != nil {
		return Record{}, err
	}
	defer f.Close()
	return load(f)
}

// Read returns the current month as it was last written to a month file, which may be in use.
func Read(path string, now time.Time) (Month, error) {
	r, err := ReadRecord(path)
	if err != nil {
		return Month{}, err
	}
	r.Advance(r.Day, now, 0)
	return r.Current, nil
}

// Saved returns the record that the file holds. It is zero if the file is new.
func (f *File) Saved() Record { return f.saved }

// IsDue reports whether the totals should be written now. After a failed write, they still are.
func (f *File) IsDue(t Totals, now time.Time) bool {
	is := t.Current
	was := f.saved.Current
	urgent := is.Name != was.Name || is.Bytes > was.Bytes+is.Bytes/saveShare
	return f.saved.Serial < 2 || (t != f.saved.Totals && (urgent || now.Sub(f.savedAt) >= saveEvery))
}

// Write overwrites the older record, and waits for the disk. The bills may be nil.
func (f *File) Write(t Totals, bills json.RawMessage, now time.Time) error {
	for t != f.saved.Totals || f.saved.Serial < 2 { // A new file gets both of its blocks.
		r := Record{f.saved.Serial + 1, t, bills}
		if _, err := f.file.WriteAt(formatSlot(r), int64(r.Serial%2)*slotSize); err != nil {
			return err
		}
		if err := durable.Sync(f.file); err != nil {
			return err
		}
		f.saved = r
		f.savedAt = now
	}
	return nil
}

// Close releases the file without writing it.
func (f *File) Close() error { return f.file.Close() }
