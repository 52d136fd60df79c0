package ledger

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// Interval is how often the owner of a [Ledger] should update it.
const Interval = 5 * time.Second

// A Ledger keeps the link's bytes by month and peer, and when each peer was last heard. It is safe
// for concurrent use, and only Configure, Update and Close wait for the disk.
//
// A bill belongs to a name, so it outlasts a change of key or hardware. It moves to a new name that
// takes over the key of a removed peer.
type Ledger struct {
	log *slog.Logger

	// fileMu guards the fields below, and is taken before mu.
	fileMu   sync.Mutex
	file     ledgerFile
	schedule writeSchedule
	// monthFile is nil and monthPath is empty until a month file is open.
	monthFile *bill.File
	monthPath string
	alarms    linkAlarms

	// mu guards the fields below, and all meters.
	mu    sync.Mutex
	sheet sheet
	day   bill.Day
	// today is the total of the current day in UTC.
	today bill.Period
	// restored and todayRestored are true once sheet and today continue those of a file.
	restored, todayRestored bool
	// billed counts the link bytes that this process has entered.
	billed uint64
	// tariff is that of the whole link.
	tariff bill.Tariff
	// formerKeys maps the keys of removed peers to their names. It may hold stale keys until the next update.
	formerKeys map[string]string
	// now and uptime are the wall clock and the monotonic clock of the last update.
	now    time.Time
	uptime time.Duration
	// changed is true if the file is out of date, and unsaved counts the link bytes that it lacks.
	changed bool
	unsaved uint64
	// stored is true if a bills file is configured, and fault says what is wrong with it.
	stored bool
	fault  string
	// hasMonth and monthFault are the same for the month file.
	hasMonth   bool
	monthFault string
}

// New returns a ledger that counts in memory until it is configured with a file.
func New(log *slog.Logger) *Ledger {
	return &Ledger{log: log, sheet: sheet{Peers: map[string]*entry{}}, formerKeys: map[string]string{}}
}

// Config holds the settings of a Ledger.
type Config struct {
	Day bill.Day
	// Tariff is the price and the budget of the whole link.
	Tariff bill.Tariff
	// BillsFile and MonthFile are the paths of the two files. Either may be empty.
	BillsFile, MonthFile string
}

// Configure applies the settings and opens the files. A file that cannot be used is left alone and
// reported as a fault, and the ledger counts in memory. The only error is an attempt to exchange an
// open month file for another.
func (l *Ledger) Configure(cfg Config, now time.Time) error {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	l.mu.Lock()
	l.day = cfg.Day
	l.tariff = cfg.Tariff
	l.now = now
	l.stored = l.stored || cfg.BillsFile != ""
	l.changed = l.sheet.advance(cfg.Day, now, 0) || l.changed
	l.advanceDay()
	l.mu.Unlock()
	if cfg.BillsFile != "" {
		l.report(l.open(cfg.BillsFile))
	}
	return l.openMonthFile(cfg.MonthFile)
}

// believesClock reports whether the clock shows the current month. The caller holds mu.
func (l *Ledger) believesClock() bool { return l.sheet.Months[current].Contains(l.now) }

// advanceDay starts a new day if that is due. The caller holds mu.
func (l *Ledger) advanceDay() {
	now := l.now.UTC().Truncate(time.Second)
	name := now.Format(time.DateOnly)
	if name != l.today.Name && (l.believesClock() || l.sheet.Months[current].Name == "") {
		l.today = bill.Period{Name: name, Since: now}
	}
}

// Terms describes a configured peer.
type Terms struct {
	Name string
	// Keys identifies the peer's keys. The ledger keeps the slice.
	Keys   []string
	Tariff bill.Tariff
	// Meter is the peer's meter. It may have been registered before.
	Meter *Meter
}

// Register connects the meters of new peers to their bills, and updates the terms of the others.
func (l *Ledger) Register(peers []Terms) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Known names come first, so that no bill moves away from a name that is still in use.
	var unknown []*Terms
	for i := range peers {
		if e := l.sheet.Peers[peers[i].Name]; e != nil {
			l.attach(&peers[i], e)
		} else {
			unknown = append(unknown, &peers[i])
		}
	}
	for _, t := range unknown {
		e := l.takeRemoved(t.Keys)
		l.sheet.Peers[t.Name] = e
		l.attach(t, e)
	}
}

func (l *Ledger) attach(t *Terms, e *entry) {
	tariff := &e.Counts[current].Tariff
	if tariff.Budget != t.Tariff.Budget {
		e.warned = noAlarm
	}
	l.changed = l.changed || (e.hasBytes() && (*tariff != t.Tariff || !slices.Equal(e.Keys, t.Keys)))
	e.Keys = t.Keys
	*tariff = t.Tariff
	e.present = true
	t.Meter.entry = e
}

// takeRemoved takes the entry of a removed peer that had one of the keys, or returns a new entry.
func (l *Ledger) takeRemoved(keys []string) *entry {
	for _, key := range keys {
		name := l.formerKeys[key]
		if e := l.sheet.Peers[name]; e != nil && !e.present && slices.Contains(e.Keys, key) {
			delete(l.sheet.Peers, name)
			l.changed = true
			return e
		}
	}
	return new(entry)
}

// indexFormerKeys rebuilds formerKeys, which drops the keys that are no longer needed.
func (l *Ledger) indexFormerKeys() {
	l.formerKeys = map[string]string{}
	for name, e := range l.sheet.Peers {
		if !e.present {
			l.noteFormerKeys(name, e)
		}
	}
}

func (l *Ledger) noteFormerKeys(name string, e *entry) {
	for _, key := range e.Keys {
		l.formerKeys[key] = name
	}
}

// Remove marks a peer as removed. Its bills stay until their months are forgotten.
func (l *Ledger) Remove(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.sheet.Peers[name]; e != nil {
		e.present = false
		l.noteFormerKeys(name, e)
	}
}

// Update ends the month if that is due, warns of exceeded budgets, and writes the files if that is
// due. The uptime comes from the monotonic clock. The peers must have been registered.
func (l *Ledger) Update(now time.Time, uptime time.Duration) {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	l.mu.Lock()
	turned := l.sheet.advance(l.day, now, uptime-l.uptime)
	l.now = now
	l.uptime = uptime
	l.changed = l.changed || turned
	dropped := l.sheet.prune(maxRemoved)
	l.indexFormerKeys()
	warnings := l.sheet.raiseAlarms(now)
	due := l.changed && l.schedule.isDue(uptime, turned || l.unsaved > l.sheet.total(current).Link/urgentShare)
	month := l.month(&status.Bills{Current: l.sheet.sum(current, now, l.tariff)})
	l.advanceDay()
	l.mu.Unlock()

	if dropped > 0 {
		l.log.Warn("too many removed peers; the smallest of their bills now count only in the total", "peers", dropped)
	}
	l.logWarnings(warnings)
	l.alarms.raise(l.log, month)
	l.saveMonthFile(false)
	if due && l.file.isWanted() {
		l.schedule.record(uptime, l.save())
	}
}

// Close writes and releases the files. A failed write is logged.
func (l *Ledger) Close() {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	l.mu.Lock()
	changed := l.changed
	l.mu.Unlock()
	if changed && l.file.isWanted() {
		_ = l.save() // It reports the error.
	}
	l.file.close()
	l.saveMonthFile(true)
	if l.monthFile != nil {
		_ = l.monthFile.Close() // Each write has waited for the disk.
		l.monthFile = nil
	}
}

// A Meter feeds one peer's running totals to its bill. The zero value holds the totals back until
// it is registered.
type Meter struct {
	entry *entry
	// billed holds the totals that have been entered, and heard is the latest time reported.
	billed status.Totals
	heard  time.Time
}

// Count takes a peer's totals since its meter was created.
func (l *Ledger) Count(m *Meter, t status.Totals) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := m.billed
	// Concurrent callers may arrive out of order.
	t = status.Totals{Plain: max(t.Plain, was.Plain), Link: max(t.Link, was.Link), Setup: max(t.Setup, was.Setup)}
	if m.entry == nil || t == was {
		return
	}
	m.billed = t
	growth := volume{Plain: t.Plain - was.Plain, Link: t.Link - was.Link}
	m.entry.Counts[current].add(growth)
	m.entry.Rate.add(growth.Link, t.Setup-was.Setup)
	l.enter(growth)
}

// enter records bytes that have been added to the current month. The caller holds mu.
func (l *Ledger) enter(v volume) {
	l.sheet.Rest[current].fresh.add(v)
	l.today.Plain += v.Plain
	l.today.Link += v.Link
	l.billed += v.Link
	l.unsaved += v.Link
	l.changed = true
}

// CountLink takes all bytes of the link since the process started, and enters what no peer has been
// billed for in the rest. The peers must have been counted just before.
func (l *Ledger) CountLink(total uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &l.sheet.Rest[current]
	if total > l.billed {
		growth := total - l.billed
		r.Unidentified += growth
		l.enter(volume{Link: growth})
		return
	}
	// The bytes of a handshake move to the peer's bill once it is authenticated.
	claimed := min(l.billed-total, r.Unidentified, r.fresh.Link)
	r.Unidentified -= claimed
	r.fresh.Link -= claimed
	l.today.Link -= min(claimed, l.today.Link)
	l.billed -= claimed
}

// Hear takes the time at which a peer was last heard in this process, which may be zero. It returns
// the best time known, which may be from before a restart.
func (l *Ledger) Hear(m *Meter, heard time.Time) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case m.entry == nil:
		return heard
	case heard.IsZero():
		return m.entry.Heard
	case bill.ClockIsSet(heard) && !heard.Before(m.heard):
		l.changed = l.changed || heard.After(m.heard)
		m.heard = heard
		m.entry.Heard = heard.UTC().Truncate(time.Second)
	}
	return heard
}

// BillsOf returns a peer's bills for the current and the previous month.
func (l *Ledger) BillsOf(m *Meter) (now, before status.Bill) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.entry == nil {
		return now, before
	}
	return l.sheet.billOf(m.entry, current, l.now), l.sheet.billOf(m.entry, previous, l.now)
}
