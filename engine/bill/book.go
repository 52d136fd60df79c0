package bill

import (
	"cmp"
	"errors"
	"sync"
	"time"
)

// ErrDamaged reports that a file has no intact record.
var ErrDamaged = ErrMonthfileDamaged

// A Book counts bytes by the month, and keeps them in a file. One goroutine at a time may
// call Attach, Save or Close; Count never waits for those.
//
// A gateway does not use a Book, but it keeps the same file and ends its months by the same rules.
type Book struct {
	file *File   // file is nil while the book is kept in memory only.
	read reading // read is what the file held when the book was opened.

	mu     sync.Mutex
	record Totals
	total  uint64    // total is the running total of the last Count.
	at     time.Time // at is the time of the last Count.
}

// A reading holds the fields of a file's record that change with each write. Comparing two readings
// shows whether another process has written to the file.
type reading struct {
	Serial  uint64
	Current MonthfileMonth
}

// Open returns the book that is stored at path, or a new one. A damaged file is renamed with the
// suffix ".damaged". Open then returns both a new book and an error that matches [ErrDamaged].
func Open(path string, now time.Time) (*Book, error) {
	f, err := MonthfileOpen(path, now)
	if f == nil {
		return nil, err
	}
	return newBook(f, f.Saved(), now), err
}

func newBook(f *File, r Record, now time.Time) *Book {
	b := &Book{file: f, read: reading{r.Serial, r.Current}, record: r.Totals, at: now}
	b.Count(now, 0)
	return b
}

// OpenReadOnly returns a book that counts in memory until [Book.Attach] gives it a file. It starts
// from the file at path if that can be read, and otherwise from zero.
func OpenReadOnly(path string, now time.Time) *Book {
	r, _ := MonthfileRead(path)
	return newBook(nil, r, now)
}

// Read returns the current month as it was last written to a file.
func Read(path string, now time.Time) (Month, error) {
	r, err := MonthfileRead(path)
	if err != nil {
		return Month{}, err
	}
	r.Advance(r.Day, now, 0)
	return Month(r.Current), nil
}

// Attach moves the file of a newly opened book to one from [OpenReadOnly]. The bytes that were
// counted in memory are kept. The opened book must not be used afterwards.
func (b *Book) Attach(opened *Book) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if opened.read != b.read {
		// The count did not start from this file, so this month's growth is added to the file's.
		growth := b.record.Current.Bytes
		if b.read.Current.Name == b.record.Current.Name && opened.read.Serial > 0 {
			growth -= min(growth, b.read.Current.Bytes)
		}
		b.record.Current = opened.record.Current
		b.record.Previous = cmp.Or(opened.record.Previous, b.record.Previous)
		b.record.Current.Bytes += growth
	}
	b.file = opened.file
	b.read = opened.read
}

// Count takes a running total of bytes, which was 0 when the process began, and returns the
// current month and the previous one. The month does not change while the clock is briefly set back.
func (b *Book) Count(now time.Time, total uint64) (current, previous Month) {
	b.mu.Lock()
	defer b.mu.Unlock()
	total = max(total, b.total) // Concurrent callers may arrive out of order.
	b.record.Advance(b.record.Day, now, max(now.Sub(b.at), 0))
	b.record.Current.Bytes += total - b.total
	b.total = total
	b.at = now
	return Month(b.record.Current), Month(b.record.Previous)
}

// SetDay changes the billing day. The bytes of a month cannot be divided afterwards. If the count began
// before the start of the new billing month, all of it therefore becomes the previous month. A count
// that began later is kept.
func (b *Book) SetDay(day Day, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.record.Advance(CalendarDay(day), now, 0)
}

// Save writes the count if a write is due. After an error, the write remains due.
func (b *Book) Save() error { return b.save(false) }

// Close writes the count and closes the file.
func (b *Book) Close() error { return b.save(true) }

func (b *Book) save(last bool) error {
	if b.file == nil {
		return errors.New("the month file is not open for writing")
	}
	b.mu.Lock()
	totals := b.record
	now := b.at
	b.mu.Unlock()
	switch {
	case last:
		return errors.Join(b.file.Write(totals, nil, now), b.file.Close())
	case b.file.IsDue(totals, now):
		return b.file.Write(totals, nil, now)
	}
	return nil
}
