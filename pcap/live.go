package pcap

import "time"

// LiveStats counts the ways in which a live capture differs from the traffic on the wire.
type LiveStats struct {
	// Dropped counts the packets that were lost because the kernel's buffer was full.
	Dropped uint64 `json:"dropped"`
	// Joined counts the records that are longer than the interface's MTU because of offloading (TSO, GRO). Each
	// stands for several packets. They are not counted on the "any" interface.
	Joined uint64 `json:"joined"`
}

// A Live captures packets from a network interface. Create one with Listen.
type Live struct {
	// Idle, if not nil, is called when Next starts to wait, and five times a second while it waits.
	Idle func()

	socket
	from, to time.Time
	records  int
	stats    LiveStats
}

// Records returns how many records Next has returned, skipped ones included.
func (l *Live) Records() int { return l.records }

// Span returns when the capture started and ended. to is zero while it is running.
func (l *Live) Span() (from, to time.Time) { return l.from, l.to }
