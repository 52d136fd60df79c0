package ledger

import "time"

const (
	// minWriteGap and maxWriteGap bound the time between two writes of bills that have changed.
	minWriteGap = 10 * time.Second
	maxWriteGap = 15 * time.Minute
	// retryGap is the time between attempts after a failure.
	retryGap = time.Minute
	// A write is urgent once the file lacks more than one part in urgentShare of the month's bytes.
	urgentShare = 100
)

// A writeSchedule decides when a ledger's file is written. Its times are the gateway's uptime.
type writeSchedule struct {
	last   time.Duration
	failed bool
}

// isDue reports whether changed bills should be written now. The gap doubles after a start until it
// reaches its limit, so that a gateway which keeps crashing still saves most of its counts.
func (s *writeSchedule) isDue(uptime time.Duration, urgent bool) bool {
	gap := min(max(s.last, minWriteGap), maxWriteGap)
	if s.failed {
		gap = retryGap
	} else if urgent {
		gap = minWriteGap
	}
	return uptime-s.last >= gap
}

func (s *writeSchedule) record(uptime time.Duration, err error) {
	s.last = uptime
	s.failed = err != nil
}
