package pcap

import "time"

// LiveStats tell what the records of a Live do not.
type LiveStats struct {
	// Dropped are packets that found the kernel's buffer full, and are in no record.
	Dropped uint64 `json:"dropped"`
	// Joined are records longer than the interface's MTU: several packets each, which the
	// network card was to split or had joined (TSO, GRO). Of "any" they are not counted.
	Joined uint64 `json:"joined"`
}

// A Live is a capture of a network interface as packets pass it. Make one with Listen.
type Live struct {
	// Idle, where not nil, is called whenever Next has to wait, and then five times a second.
	Idle func()

	socket
	from, to time.Time
	records  int
	stats    LiveStats
}

// Records returns how many records Next has returned, skipped ones included.
func (l *Live) Records() int { return l.records }

// Span returns when listening began, and when it ended: zero until then.
func (l *Live) Span() (from, to time.Time) { return l.from, l.to }
