package thin

import "time"

const (
	// Hold is how long the acknowledgement of a datagram that asks waits for a frame to ride
	// in. Hosts answer or acknowledge within 200 ms, and the Merger may hold that a little.
	Hold = 250 * time.Millisecond
	// grace is what a sender waits beyond Hold and the round trip. Chosen, not measured.
	grace = 100 * time.Millisecond
	// minRTT stands for round trips that are shorter, or not known.
	minRTT = time.Millisecond
)

// A Config is what an End has to know of its lane.
type Config struct {
	RTT    func() time.Duration // the smoothed round-trip time
	Padded bool                 // the frames written are
	Off    bool                 // send no datagrams; the peer's are still taken

	// Margin, if set, returns how much jitter and transmission time can add to the round
	// trip of datagrams with this total size.
	Margin func(bytes int) time.Duration
}

// An End is one gateway's end of a lane, for one epoch. Times are of any clock that does
// not run backwards. It holds less than 100 kB, and is not safe for concurrent use.
//
//	writing   Write each frame; Repair at RepairAt; send the Output;
//	          write a frame by AnswerAt, if need be one without packets
//	reading   Skip before each frame of the stream; Receive each datagram;
//	          Next after either; Rebuilt for each frame that was
type End struct {
	cfg Config
	sender
	receiver
	stats Stats
}

// Stats count what became of datagrams.
type Stats struct {
	Datagrams     uint64 // frames that went in one
	Repeated      uint64 // of those frames, how many went again on the stream
	BytesRepeated uint64 // of these
	Losses        uint64 // how often that was for a datagram not answered, or overtaken
	BytesTwice    uint64 // of the peer's frames that came in a datagram and on the stream
}

// Output is what is to be sent, the datagrams first. The caller empties it.
type Output struct {
	Datagrams []Datagram
	Stream    []byte
}

// New returns an End at the beginning of an epoch.
func New(cfg Config) *End { return &End{cfg: cfg} }

// Stats returns what was counted so far.
func (e *End) Stats() Stats { return e.stats }

func (e *End) rtt() time.Duration { return max(e.cfg.RTT(), minRTT) }

// RepairAt returns when Repair has something to do, unless a frame comes before.
func (e *End) RepairAt() (at time.Duration, ok bool) {
	at = min(e.lackedAt(), e.unansweredAt(), e.overtakenAt())
	return at, at != never
}

// never is later than any time.
const never time.Duration = 1<<63 - 1

// Repair adds to the stream what is due because datagrams were lost, either way.
func (e *End) Repair(out *Output, now time.Duration) {
	lost := min(e.unansweredAt(), e.lackedAt()) <= now
	if lost {
		e.stats.Losses++
		e.gate.lost(now)
		e.waryUntil = now + wary
		e.repeat(out)
	}
	overtaken := e.overtakenAt() <= now
	if overtaken {
		e.missed = e.rebuilt + 1
	}
	if overtaken || lost { // it may be the answer that was; and the peer is to be wary too
		out.Stream = appendMark(out.Stream, markLack, e.rebuilt+1)
	}
}
