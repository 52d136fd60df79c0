package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/bill"
)

// monthEvery is how often the month is counted, and saved if that is due.
const monthEvery = 5 * time.Second

// A month keeps a gateway's book, from when a configuration first asks for one.
type month struct {
	log   *slog.Logger
	total func() (sent, received uint64)

	book   atomic.Pointer[bill.Book]
	tariff atomic.Pointer[bill.Tariff]
	fault  atomic.Pointer[string] // of the last save, or nil

	mu     sync.Mutex // of the book's file, and of all below
	path   string
	warned uint64 // the share of the budget that the log has told of, in percent
}

// configure takes a configuration's tariff, and opens the book if there is to be one.
func (m *month) configure(c *Config) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tariff.Store(new(c.Tariff()))
	path := c.MonthPath()
	switch {
	case path == "" || path == m.path:
		return nil
	case m.path != "":
		return errors.New("restart the gateway to change month_file")
	}
	book, err := bill.Open(path, time.Now())
	if book == nil {
		return fmt.Errorf("month_file: %w; set it to a file of this gateway's own, in a folder that it may write to", err)
	}
	if err != nil {
		m.log.Warn("the month is counted anew, and its file was put aside", "err", err)
	}
	m.path = path
	m.book.Store(book)
	return nil
}

// status counts, and returns nil without a book. It does not wait for the disk.
func (m *month) status() *MonthStatus {
	book := m.book.Load()
	if book == nil {
		return nil
	}
	sent, received := m.total()
	now, t := time.Now(), *m.tariff.Load()
	is, was := book.Count(now, sent+received)
	s := &MonthStatus{Tariff: t, MonthCost: MonthCost{Name: is.Name, Cost: t.Of(is.Bytes)}, Previous: MonthCost{Name: was.Name, Cost: t.Of(was.Bytes)}}
	if fault := m.fault.Load(); fault != nil {
		s.Fault = *fault
	} else if shown := bill.MonthOf(now); shown != is.Name {
		s.Fault = "the clock was set back, to " + shown
	}
	return s
}

// look saves the month if that is due, and heeds the budget.
func (m *month) look() {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.status()
	if s == nil {
		return
	}
	m.saved(m.book.Load().Save())
	var reached uint64
	for _, percent := range []uint64{80, 100} {
		if budget := s.Tariff.Budget; budget > 0 && 100*s.Bytes >= percent*budget {
			reached = percent
		}
	}
	if reached > m.warned {
		m.log.Warn("the month's budget runs out; nothing is held back", "percent", reached, "bytes", s.Bytes, "budget", s.Tariff.Budget)
	}
	m.warned = reached
}

// saved notes how a save went, and logs the first of those that fail in a row.
func (m *month) saved(err error) {
	if err == nil {
		m.fault.Store(nil)
	} else if m.fault.Swap(new("not saved: "+err.Error())) == nil {
		m.log.Warn("the month's bytes are counted, but not saved", "err", err)
	}
}

// close saves the month a last time.
func (m *month) close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.status() != nil {
		m.saved(m.book.Swap(nil).Close())
	}
	return nil
}
