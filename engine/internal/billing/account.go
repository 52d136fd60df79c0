// Package billing tracks what a gateway's link costs and how many bytes the tunnel saves.
// An [Account] covers the whole link, and a [Ledger] keeps a bill for each peer. Both warn when a
// monthly budget runs low, but they never hold traffic back.
package billing

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// Interval is how often the owner of an [Account] or a [Ledger] should update it.
const Interval = 5 * time.Second

// An Account divides a gateway's running byte totals into days and months. If a month file is
// configured, the counts survive restarts. An Account is safe for concurrent use.
type Account struct {
	log     *slog.Logger
	total   func() (sent, received uint64)
	savings savings

	// These fields are atomic so that a status request never waits for the disk.
	book      atomic.Pointer[bill.Book] // book is nil until a month file is configured.
	tariff    atomic.Pointer[bill.Tariff]
	day       atomic.Int32
	saveError atomic.Pointer[string] // saveError is nil if the last write succeeded.

	// mu serialises access to the month file and guards the fields below.
	mu            sync.Mutex
	path          string // path is empty until a month file is open.
	warnedPercent uint64 // warnedPercent is the budget threshold that was last logged.
	// warnedForecast identifies the month and the budget whose forecast was last logged.
	warnedForecast bill.Month
}

// New returns an account without a month file. The total function reports the bytes that have
// crossed the link since the process started.
func New(log *slog.Logger, total func() (sent, received uint64)) *Account {
	return &Account{log: log, total: total}
}

// Configure sets the tariff and the billing day, and opens the month file, unless path is empty. An open month file
// cannot be exchanged for another. If the file cannot be opened, the account warns and counts in
// memory until a later call succeeds.
func (a *Account) Configure(tariff bill.Tariff, day bill.Day, path string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tariff.Store(&tariff)
	a.day.Store(int32(day))
	defer func() {
		if book := a.book.Load(); book != nil {
			book.SetDay(day, time.Now())
		}
	}()
	switch {
	case path == "" || path == a.path:
		return nil
	case a.path != "":
		return errors.New("restart the gateway to change month_file")
	}
	book, err := bill.Open(path, time.Now())
	if book == nil {
		a.countInMemory(path, err)
		return nil
	}
	if err != nil {
		a.log.Warn("the month file is damaged and was renamed; counting restarts at zero", "err", err)
	}
	a.path = path
	book.SetDay(day, time.Now()) // Attach needs both books in the same month.
	if !a.book.CompareAndSwap(nil, book) {
		a.book.Load().Attach(book)
	}
	a.recordSave(nil)
	return nil
}

// countInMemory keeps the count going after the month file could not be opened.
func (a *Account) countInMemory(path string, cause error) {
	a.recordSave(fmt.Errorf("%w; set month_file to a writable file that only this gateway uses, and reload", cause))
	if !errors.Is(cause, syscall.EROFS) && !errors.Is(cause, fs.ErrPermission) {
		path = "" // The file may hold the count of another gateway.
	}
	a.book.CompareAndSwap(nil, bill.OpenReadOnly(path, time.Now()))
}

// Savings returns the counts of the current day and month. Its plain argument is the size of
// all IP packets that have been carried since the process started.
func (a *Account) Savings(now time.Time, plain uint64) bill.Savings {
	sent, received := a.total()
	return a.savings.count(now, bill.Day(a.day.Load()), a.book.Load(), plain, sent+received)
}

// Month returns the cost of this month and the previous one, or nil without a month file. The
// forecast adds what the peers' bills expect for the rest of the month.
func (a *Account) Month(peers *status.FleetBill) *status.Month {
	book := a.book.Load()
	if book == nil {
		return nil
	}
	sent, received := a.total()
	now, tariff := time.Now(), *a.tariff.Load()
	current, previous := book.Count(now, sent+received)
	m := &status.Month{
		Tariff:    tariff,
		MonthCost: status.MonthCost{Name: current.Name, Cost: tariff.Of(current.Bytes)},
		Previous:  status.MonthCost{Name: previous.Name, Cost: tariff.Of(previous.Bytes)},
	}
	if peers.Month == current.Name && !now.Before(peers.Start) {
		m.Forecast = tariff.Of(current.Bytes + peers.Forecast - peers.Link)
	}
	if text := a.saveError.Load(); text != nil {
		m.Fault = *text
	} else if byClock := bill.Day(a.day.Load()).MonthOf(now); byClock != current.Name {
		m.Fault = "the clock was set back to " + byClock
	}
	return m
}

// Update writes the month file if a write is due. It warns once when the forecast exceeds the
// budget, once at 80 % of the budget and once at 100 %.
func (a *Account) Update(peers *status.FleetBill) {
	a.mu.Lock()
	defer a.mu.Unlock()
	m := a.Month(peers)
	if m == nil {
		return
	}
	if a.path != "" {
		a.recordSave(a.book.Load().Save())
	}
	var reached uint64
	for _, percent := range []uint64{80, 100} {
		if budget := m.Tariff.Budget; budget > 0 && 100*m.Bytes >= percent*budget {
			reached = percent
		}
	}
	if reached > a.warnedPercent {
		a.log.Warn("monthly budget threshold reached; traffic is not limited", "percent", reached, "bytes", m.Bytes, "budget", m.Tariff.Budget)
	}
	a.warnedPercent = reached
	budget := bill.Month{Name: m.Name, Bytes: m.Tariff.Budget}
	if m.Bytes < budget.Bytes && m.Forecast.Bytes > budget.Bytes && budget != a.warnedForecast {
		a.warnedForecast = budget
		a.log.Warn("the forecast exceeds the monthly budget; traffic is not limited", "bytes", m.Bytes, "forecast", m.Forecast.Bytes, "budget", budget.Bytes)
	}
}

// recordSave records the result of a write. It logs only the first of consecutive failures.
func (a *Account) recordSave(err error) {
	if err == nil {
		a.saveError.Store(nil)
	} else if a.saveError.Swap(new("not saved: "+err.Error())) == nil {
		a.log.Warn("monthly usage is counted but not saved", "err", err)
	}
}

// Close writes and closes the month file. A failed write is logged and does not fail the shutdown.
func (a *Account) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.path != "" && a.Month(new(status.FleetBill)) != nil {
		a.recordSave(a.book.Swap(nil).Close())
	}
	return nil
}
