package ledger

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"sheaf/engine/bill"
)

// maxPeersInMonthFile spares a large ledger the encoding of bills that cannot fit in the month file.
const maxPeersInMonthFile = 16

// openMonthFile opens the month file, and continues from its totals. If it cannot be opened, the ledger
// counts in memory until a later call succeeds. The caller holds fileMu.
func (l *Ledger) openMonthFile(path string) error {
	switch {
	case path == "" || path == l.monthPath:
		return nil
	case l.monthPath != "":
		return errors.New("restart the gateway to change month_file")
	}
	f, err := bill.OpenFile(path, l.now)
	if f == nil {
		l.reportMonthFile(
			fmt.Errorf("%w; set month_file to a writable file that only this gateway uses, and reload", err))
		if errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission) { // Otherwise it may be another gateway's.
			stored, _ := bill.ReadRecord(path)
			l.continueMonthFile(stored)
		}
		return nil
	}
	if err != nil {
		l.log.Warn("the month file is damaged and was renamed; counting restarts without it", "err", err)
	}
	l.monthFile = f
	l.monthPath = path
	l.continueMonthFile(f.Saved())
	l.reportMonthFile(nil)
	return nil
}

// continueMonthFile adds what a month file knows beyond the ledger.
func (l *Ledger) continueMonthFile(r bill.Record) {
	if r.Serial == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if bills, err := decodeSheet(r.Bills); err == nil {
		l.continueFrom(bills)
	}
	totals := sheetOf(&r.Totals)
	totals.advance(l.day, l.now, 0)
	if !l.restored && !l.sheet.Months[current].Contains(totals.Months[current].Start) {
		// The clock is wrong, and only the file knows the month.
		l.sheet.restore(&sheet{Calendar: totals.Calendar, Peers: map[string]*entry{}})
	}
	l.sheet.raise(totals.totals())
	l.changed = true
	if l.todayRestored {
		return
	}
	l.todayRestored = true
	if today := r.Savings.Today; today.Name == l.today.Name || (today.Name != "" && !l.believesClock()) {
		today.Plain += l.today.Plain
		today.Link += l.today.Link
		l.today = today
	}
}

// sheetOf returns a sheet in which a month file's totals are carried over.
func sheetOf(t *bill.Totals) *sheet {
	s := &sheet{Calendar: t.Calendar()}
	now := volume{Link: t.Current.Bytes}
	if p := t.Savings.Month; p.Name == t.Current.Name {
		// Bytes from before the savings were counted saved nothing.
		now.Plain = p.Plain + now.Link - min(p.Link, now.Link)
	}
	s.Rest[current].CarriedOver = now
	s.Rest[previous].CarriedOver = volume{Link: t.Previous.Bytes}
	return s
}

// saveMonthFile writes the totals if a write is due or this is the last one. Without a bills file, it
// also writes the bills. The caller holds fileMu.
func (l *Ledger) saveMonthFile(last bool) {
	if l.monthFile == nil {
		return
	}
	l.mu.Lock()
	totals := l.totals()
	due := last || l.monthFile.IsDue(totals, l.now)
	var bills json.RawMessage
	if due && !l.stored && len(l.sheet.Peers) <= maxPeersInMonthFile {
		bills, _ = json.Marshal(l.sheet.snapshot()) // Without them, the totals are carried over.
	}
	l.mu.Unlock()
	if due {
		l.reportMonthFile(l.monthFile.Write(totals, bills, l.now))
	}
}

// totals returns the content of the month file. The caller holds mu.
func (l *Ledger) totals() bill.Totals {
	month := l.thisMonth()
	t := bill.Totals{
		Current:  bill.Month{Name: month.Name, Bytes: month.Link},
		Previous: bill.Month{Name: l.sheet.Months[previous].Name, Bytes: l.sheet.total(previous).Link},
		Behind:   l.sheet.Behind,
		Savings:  bill.Savings{Today: l.today, Month: month},
	}
	t.SetDay(l.day)
	return t
}

// thisMonth returns the current month's total. While the clock has never been set, the month is named
// after what it shows. The caller holds mu.
func (l *Ledger) thisMonth() bill.Period {
	m := &l.sheet.Months[current]
	sum := l.sheet.total(current)
	return bill.Period{
		Name:  cmp.Or(m.Name, l.day.MonthOf(l.now)),
		Since: cmp.Or(m.Since, l.today.Since),
		Plain: sum.Plain,
		Link:  sum.Link,
	}
}

// reportMonthFile records the result of opening or writing the month file. It logs only the first of
// consecutive failures.
func (l *Ledger) reportMonthFile(err error) {
	var fault string
	if err != nil {
		fault = "not saved: " + err.Error()
	}
	l.mu.Lock()
	isNew := fault != "" && l.monthFault == ""
	l.monthFault = fault
	l.hasMonth = true
	l.mu.Unlock()
	if isNew {
		l.log.Warn("monthly usage is counted but not saved", "err", err)
	}
}
