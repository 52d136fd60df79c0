package thin

import (
	"time"

	"sheaf/engine/wire"
)

const (
	// Hold is how long a requested acknowledgement waits for a frame that can carry it. It
	// depends on the hosts, which answer within 200 ms, and not on the path.
	Hold = 250 * time.Millisecond
	// repeatHold replaces Hold for a repeat, so that a second loss is noticed sooner. It still leaves time
	// for the answer of a host that is quick.
	repeatHold = 40 * time.Millisecond
	// grace is the minimum time that a sender waits for an acknowledgement, on top of Hold and the round
	// trip.
	grace = 100 * time.Millisecond
	// minRTT replaces a round trip that is shorter or unknown.
	minRTT = time.Millisecond
)

// A Config describes the lane of an End.
type Config struct {
	RTT    func() time.Duration // RTT returns the smoothed round-trip time.
	Padded bool                 // Padded is set if outgoing frames are padded.
	Off    bool                 // Off disables sending datagrams, but not receiving them.
	// PeerMaySleep is set if the peer's radio may sleep while the link is idle. It affects only the statistics.
	PeerMaySleep bool

	// Margin, if set, returns how much jitter and transmission time can add to the round
	// trip of datagrams with this total size.
	Margin func(bytes int) time.Duration
	// MaxRate, if set, returns a further limit on the average bytes per second of datagrams, or 0 for none.
	MaxRate func() int
}

// An End is one gateway's end of a lane for one epoch. Times may come from any monotonic
// clock. An End holds less than 100 kB and is not safe for concurrent use. The writer calls
// Write for each frame and Repair at RepairAt, and writes a frame by AnswerAt even if it has
// no packets. The reader calls Skip before each stream frame, Receive for each datagram,
// Next after either, and Rebuilt for each decoded frame.
type End struct {
	cfg Config
	sender
	receiver
	stats Stats
}

// Stats counts datagrams and their retransmissions.
type Stats struct {
	Datagrams     uint64 // Datagrams counts the frames sent as datagrams.
	Repeated      uint64 // Repeated counts those sent again, in a datagram or on the stream.
	BytesRepeated uint64 // BytesRepeated is the size of all further copies.
	Losses        uint64 // Losses counts the timeouts and reported gaps.
	BytesTwice    uint64 // BytesTwice is the size of the peer's frames that arrived again.
	// Crossings counts each copy that this end has sent and each answer that it has depended on, except for requests
	// that may have had to wake the peer. LostCrossings counts the Losses among the Crossings. Their ratio estimates
	// the link's loss in one direction.
	Crossings, LostCrossings uint64
}

// Output holds the data that the caller must send. The caller sends the datagrams first, and then clears
// both fields.
type Output struct {
	Datagrams []Datagram
	Stream    []byte
}

// New returns an End at the beginning of an epoch.
func New(cfg Config) *End { return &End{cfg: cfg} }

// Stats returns the current counters.
func (e *End) Stats() Stats { return e.stats }

func (e *End) rtt() time.Duration { return max(e.cfg.RTT(), minRTT) }

// allowance returns what the gate may admit on the current path.
func (e *End) allowance() allowance {
	rtt := e.rtt()
	perPacket := rtt
	if e.cfg.MaxRate != nil {
		if rate := e.cfg.MaxRate(); rate > 0 {
			perPacket = max(rtt, fullPacket*time.Second/time.Duration(rate))
		}
	}
	return allowance{perPacket: perPacket, depth: max(burstTrips*rtt, perPacket)}
}

// RepairAt returns when Repair must be called, unless a frame arrives first.
func (e *End) RepairAt() (at time.Duration, ok bool) {
	at = min(e.lackedAt(), e.missedAnswerAt(), e.unansweredAt(), e.overtakenAt())
	return at, at != never
}

// never is later than any time.
const never time.Duration = 1<<63 - 1

// Repair adds the retransmissions and loss reports that are due to out.
func (e *End) Repair(out *Output, now time.Duration) {
	streamed := e.resendLost(out, now)
	overtaken := e.overtakenAt() <= now
	if overtaken {
		e.missed = e.rebuilt + 1
	}
	if overtaken || streamed { // The lost datagram may have been the answer, so the peer must know.
		out.Stream = appendMark(out.Stream, wire.RecordLack, e.rebuilt+1)
	}
}
