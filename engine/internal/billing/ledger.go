package billing

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// A Ledger keeps a monthly bill for each peer, and when the peer was last heard. It is safe for
// concurrent use, and only Configure, Update and Close wait for the disk.
//
// A bill belongs to a name, so it outlasts a change of key or hardware. It moves to a new name that
// takes over the key of a removed peer.
type Ledger struct {
	log *slog.Logger

	// fileMu guards the fields below, and is taken before mu.
	fileMu   sync.Mutex
	file     ledgerFile
	schedule writeSchedule

	// mu guards the fields below, and all meters.
	mu    sync.Mutex
	sheet sheet
	day   bill.Day
	// formerKeys maps the keys of removed peers to their names. It may hold stale keys until the next update.
	formerKeys map[string]string
	// now and uptime are the wall clock and the monotonic clock of the last update.
	now    time.Time
	uptime time.Duration
	// changed is true if the file is out of date, and unsaved counts the link bytes that it lacks.
	changed bool
	unsaved uint64
	// stored is true if a file is configured, and fault says what is wrong with it.
	stored bool
	fault  string
}

// NewLedger returns a ledger that counts in memory until it is configured with a file.
func NewLedger(log *slog.Logger) *Ledger {
	return &Ledger{log: log, sheet: sheet{Peers: map[string]*entry{}}, formerKeys: map[string]string{}}
}

// Configure sets the billing day and opens the file, unless path is empty. A file that cannot be
// used is left alone and reported as a fault, and the ledger counts in memory.
func (l *Ledger) Configure(day bill.Day, path string, now time.Time) {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	l.mu.Lock()
	l.day, l.now, l.stored = day, now, l.stored || path != ""
	l.changed = l.sheet.advance(day, now, 0) || l.changed
	l.mu.Unlock()
	if path != "" {
		l.report(l.open(path))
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
	l.changed = l.changed || e.hasBytes() && (*tariff != t.Tariff || !slices.Equal(e.Keys, t.Keys))
	e.Keys, *tariff, e.present = t.Keys, t.Tariff, true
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

// Update ends the month if that is due, warns of exceeded budgets, and writes the file if that is
// due. The uptime comes from the monotonic clock. The peers must have been registered.
func (l *Ledger) Update(now time.Time, uptime time.Duration) {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	l.mu.Lock()
	turned := l.sheet.advance(l.day, now, uptime-l.uptime)
	l.now, l.uptime, l.changed = now, uptime, l.changed || turned
	dropped := l.sheet.prune(maxRemoved)
	l.indexFormerKeys()
	warnings := l.sheet.raiseAlarms(now)
	due := l.changed && l.schedule.isDue(uptime, turned || l.unsaved > l.sheet.linkBytes()/urgentShare)
	l.mu.Unlock()

	if dropped > 0 {
		l.log.Warn("too many removed peers; the smallest of their bills were dropped", "peers", dropped)
	}
	l.logWarnings(warnings)
	if due && l.file.isWanted() {
		l.schedule.record(uptime, l.save())
	}
}

// Close writes and releases the file. A failed write is logged.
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
}

// A Meter feeds one peer's running totals to its bill. The zero value holds the totals back until
// it is registered.
type Meter struct {
	entry *entry
	// plain and link are the totals that have been billed, and heard is the latest time reported.
	plain, link uint64
	heard       time.Time
}

// Count takes the bytes of a peer's packets and of its link since the meter was created.
func (l *Ledger) Count(m *Meter, plain, link uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	plain, link = max(plain, m.plain), max(link, m.link) // Concurrent callers may arrive out of order.
	growth := count{Plain: plain - m.plain, Link: link - m.link}
	if m.entry == nil || growth == (count{}) {
		return
	}
	m.plain, m.link = plain, link
	m.entry.Counts[current].add(growth)
	m.entry.Rate.Days[0] += growth.Link
	l.changed, l.unsaved = true, l.unsaved+growth.Link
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
		m.heard, m.entry.Heard = heard, heard.UTC().Truncate(time.Second)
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
