package bill

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

// A book is written when the month has grown by one part in saveShare, or after saveEvery if it has
// changed at all. That bounds what a crash loses, and takes about 4,000 block writes a month at any
// rate of traffic.
const (
	saveShare = 100
	saveEvery = 15 * time.Minute
)

// A Book counts bytes by the month, and keeps them in a file. One goroutine at a time may
// call Attach, Save or Close; Count never waits for those.
type Book struct {
	file    *os.File // file is nil while the book is kept in memory only.
	saved   record
	savedAt time.Time

	mu     sync.Mutex
	record record
	total  uint64    // total is the running total of the last Count.
	at     time.Time // at is the time of the last Count.
}

// Open returns the book that is stored at path, or a new one. A damaged file is renamed with the
// suffix ".damaged". Open then returns both a new book and an error that matches [ErrDamaged].
func Open(path string, now time.Time) (*Book, error) {
	f, err := openFile(path)
	if err != nil {
		return nil, err
	}
	r, damage := load(f)
	if damage != nil {
		f.Close()
		if !errors.Is(damage, ErrDamaged) {
			return nil, damage
		}
		if err := os.Rename(path, path+".damaged"); err != nil {
			return nil, fmt.Errorf("%v, and cannot be renamed: %w", damage, err)
		}
		if f, err = openFile(path); err != nil {
			return nil, err
		}
	}
	b := &Book{file: f, saved: r, savedAt: now, record: r, at: now}
	b.Count(now, 0)
	return b, damage
}

// OpenReadOnly returns a book that counts in memory until [Book.Attach] gives it a file. It starts
// from the file at path if that can be read, and otherwise from zero.
func OpenReadOnly(path string, now time.Time) *Book {
	r, _ := readRecord(path)
	b := &Book{saved: r, record: r, at: now}
	b.Count(now, 0)
	return b
}

// Attach moves the file of a newly opened book to one from [OpenReadOnly]. The bytes that were
// counted in memory are kept. The opened book must not be used afterwards.
func (b *Book) Attach(opened *Book) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if opened.saved.Serial != b.saved.Serial || opened.saved.Current != b.saved.Current {
		// The count did not start from this file, so this month's growth is added to the file's.
		growth := b.record.Current.Bytes
		if b.saved.Current.Name == b.record.Current.Name && opened.saved.Serial > 0 {
			growth -= min(growth, b.saved.Current.Bytes)
		}
		b.record.Current, b.record.Previous = opened.record.Current, cmp.Or(opened.record.Previous, b.record.Previous)
		b.record.Current.Bytes += growth
	}
	b.file, b.saved, b.savedAt = opened.file, opened.saved, opened.savedAt
}

// Count takes a running total of bytes, which was 0 when the process began, and returns the
// current month and the previous one. The month does not change while the clock is briefly set back.
func (b *Book) Count(now time.Time, total uint64) (current, previous Month) {
	b.mu.Lock()
	defer b.mu.Unlock()
	total = max(total, b.total) // Concurrent callers may arrive out of order.
	b.record.turn(b.record.Day.MonthOf(now), max(now.Sub(b.at), 0))
	b.record.Current.Bytes += total - b.total
	b.total, b.at = total, now
	return b.record.Current, b.record.Previous
}

// Save writes the count if a write is due. After an error, the write remains due.
func (b *Book) Save() error { return b.save(false) }

// Close writes the count and closes the file.
func (b *Book) Close() error { return errors.Join(b.save(true), b.file.Close()) }

func (b *Book) save(last bool) error {
	if b.file == nil {
		return errors.New("the month file is not open for writing")
	}
	b.mu.Lock()
	r, now := b.record, b.at
	b.mu.Unlock()
	r.Serial = b.saved.Serial
	is, was := r.Current, b.saved.Current
	due := last || is.Name != was.Name || is.Bytes-was.Bytes > is.Bytes/saveShare || now.Sub(b.savedAt) >= saveEvery
	for due && r != b.saved || r.Serial < 2 { // A new file gets both of its blocks.
		r.Serial++
		if err := store(b.file, r); err != nil {
			return err
		}
		b.saved, b.savedAt = r, now
	}
	return nil
}
