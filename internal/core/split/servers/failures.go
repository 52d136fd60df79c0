package servers

import (
	"maps"
	"time"

	"sheaf/internal/core/split/stream"
)

const (
	// A path is worth a watch after minFailures failures in a row that span minOutage, with no more than
	// maxGap between them. A quick restart and a client that rarely retries would not repay its cost.
	minFailures = 3
	minOutage   = 5 * time.Second
	maxGap      = 30 * time.Second
	// recheckInterval is how often a client's attempt crosses the link in spite of a watch. It shows whether
	// the server now fails in another way, or treats this client differently from the peer's probes.
	recheckInterval = time.Minute
	// MaxFailing bounds the failing paths. Every attempt on a further path crosses the link.
	MaxFailing = 1024
)

// Failures is a negative cache of the paths on which connections keep failing. An entry answers for its
// server only while the peer watches that server, and so will report its return. The zero value is empty.
type Failures struct {
	paths map[Path]*failure
}

type watchState uint8

const (
	unwatched watchState = iota
	watched
	declined // The peer will not watch this path.
)

// A failure is a series of failed connections on one path.
type failure struct {
	outcome stream.Outcome // outcome is that of the last one.
	count   int
	watch   watchState
	// These are the times of the first failure, of the last one, and of the last one that the peer was asked about.
	firstAt, lastAt, checkedAt time.Duration
}

func (f *failure) hasExpired(now time.Duration) bool {
	return f.watch != watched && now-f.lastAt > maxGap
}

// Record notes the outcome of a connection, and reports whether the path now needs a watch.
func (t *Failures) Record(now time.Duration, path Path, outcome stream.Outcome) (needsWatch bool) {
	if outcome == stream.Connected || outcome == stream.NoRoom {
		delete(t.paths, path)
		return false
	}
	f := t.paths[path]
	if f == nil || f.hasExpired(now) {
		f = t.add(now, path)
	}
	if f == nil {
		return false
	}
	f.count++
	f.outcome, f.lastAt, f.checkedAt = outcome, now, now
	return f.watch == unwatched && f.count >= minFailures && now-f.firstAt >= minOutage
}

// add begins a series. It returns nil if the table is full.
func (t *Failures) add(now time.Duration, path Path) *failure {
	if len(t.paths) >= MaxFailing {
		maps.DeleteFunc(t.paths, func(_ Path, f *failure) bool { return f.hasExpired(now) })
	}
	if len(t.paths) >= MaxFailing {
		return nil
	}
	if t.paths == nil {
		t.paths = make(map[Path]*failure)
	}
	t.paths[path] = &failure{firstAt: now}
	return t.paths[path]
}

// BeginWatch records that the watch has been opened for which Record has just asked.
func (t *Failures) BeginWatch(path Path) { t.paths[path].watch = watched }

// EndWatch records that a watch has ended with the given outcome.
func (t *Failures) EndWatch(path Path, outcome stream.Outcome) {
	switch f := t.paths[path]; {
	case f == nil:
	case outcome == stream.WatchEnded, outcome == stream.Pending:
		f.watch = unwatched
	default:
		f.watch = declined
	}
}

// Answer returns the outcome for a client's new attempt. It reports false if the peer must be asked.
func (t *Failures) Answer(now time.Duration, path Path) (outcome stream.Outcome, ok bool) {
	f := t.paths[path]
	if f == nil || f.watch != watched {
		return stream.Pending, false
	}
	f.lastAt = now
	if now-f.checkedAt >= recheckInterval {
		f.checkedAt = now
		return stream.Pending, false
	}
	return f.outcome, true
}
