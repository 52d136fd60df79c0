package schedule

import "time"

// A sender that waits for acknowledgements can send only a fixed amount per round trip. The causes
// include an MQTT in-flight limit, a TCP window, and a client that awaits each reply. If every round
// included a batch, such a sender could fall behind without bound.
//
// The scheduler knows none of those limits. It recognises a blocked sender by its timing:
//
//  1. The flow falls silent while its messages are held.
//  2. It resumes right after a frame from the peer, at least twice in a row. After a long
//     silence on a fast link, once is enough.
//  3. The flow is then exempt from batching, which means that its packets end a batch.
//  4. The exemption lasts while the flow shows a backlog, by sending a flight every few round trips
//     and faster than it did in batches. A flight is what the flow sent before it blocked.
//
// A flow can meet the first two conditions by chance, and a sender that uses Nagle's algorithm meets
// them although it catches up in one segment. An exemption that finds no backlog costs a few frames,
// so the next one is tried less often.

const (
	// thinkDivisor gives a sender a sixteenth of its silence, plus burstWindow, to react to a response.
	thinkDivisor = 16
	// minStalled is how long a flow must have looked blocked. Bursty feeds often do so for less.
	minStalled = 300 * time.Millisecond
	// flightRounds is the number of round trips in which a sender with a backlog sends at least one
	// flight. With Nagle's algorithm at both ends it needs three.
	flightRounds = 4
	// maxBackoff is the most windows between two exemptions of a flow that looks blocked.
	maxBackoff = 8
	// maxExemption is the longest exemption in windows. It restores batching for a flow that only
	// seemed blocked, and costs a sender that is always blocked 3 % of its rate.
	maxExemption = 32
	// timerJitter is how much two intervals of a periodic sender may differ.
	timerJitter = 5 * time.Millisecond
	// backlogWait is the longest wait of a flow with a backlog. It is the default Window.
	backlogWait = 5 * time.Millisecond
)

// senderBytes is the size of a sender on the heap.
const senderBytes = 144

// A sender tracks whether batching blocks a flow.
type sender struct {
	// These fields describe the last frame with messages of the flow.
	messages    int
	first, last time.Duration // first and last are the arrival times of those messages.
	sentAt      time.Duration // sentAt is zero while the frame is pending.
	responses   int           // responses is the value of blockDetector.responses at sentAt.

	// batched and batchedTime are decaying sums whose ratio is the flow's rate outside exemptions.
	batched, batchedTime float32

	// stalled is the sum of the flow's consecutive silences that ended right after a frame from the peer.
	stalled time.Duration
	backoff uint32 // backoff is the number of windows between exemptions, less one.
	retry   uint32 // retry is the first value of blockDetector.windows that allows another exemption.

	exemption exemption

	feedAt  time.Duration // feedAt is when the flow's latest exchange becomes a feed, or zero.
	replied bool          // replied is set if the flow has had a reply since that exchange began.
}

// An exemption is a period in which a flow is not batched. The zero value has ended.
type exemption struct {
	flight   int  // flight is the number of messages that the flow can send without a response.
	measured bool // measured is set once the first frame has been sent.
	sent     int  // sent counts the messages since that frame.

	roundTrip   time.Duration // roundTrip is how long the flow took to resume after its batch.
	pause       time.Duration // pause is the time between the messages before and after that batch.
	flightStart time.Duration // flightStart is when the flow began its current flight.
	expires     time.Duration
}

// count records messages that the flow has sent while exempt.
func (e *exemption) count(now time.Duration, messages int) {
	if !e.measured {
		return
	}
	if e.sent%e.flight+messages >= e.flight {
		e.flightStart = now
	}
	e.sent += messages
}

// backlog reports whether the flow had more to send than it released at first, and one more flight.
func (e *exemption) backlog() bool { return e.sent > e.flight }

// exempt reports whether the flow's packets must not wait for a batch.
func (s *sender) exempt(now time.Duration) bool {
	return now < s.exemption.expires && now-s.exemption.flightStart < s.flightTime()
}

// flightTime returns the time in which an exempt flow must send a flight.
func (s *sender) flightTime() time.Duration {
	inBatches := time.Duration(float32(s.exemption.flight) * s.batchedTime / s.batched)
	return min(flightRounds*(s.exemption.roundTrip+burstWindow), inBatches/4*3)
}

// A blockDetector finds the flows that batching blocks.
type blockDetector struct {
	window  time.Duration
	pending []*sender // pending holds the flows with messages in the current frame.

	// responseAt is the time of the first packet after the peer's last frame, and stands in for
	// that frame's arrival time. responded is set until that packet has come.
	responseAt time.Duration
	responded  bool
	responses  int // responses counts the peer's frames.

	// windows counts the windows that have passed. All flows align their backoff to it, so that
	// their exemptions coincide and share frames.
	windows   uint32
	windowEnd time.Duration
}

// received records a frame from the peer.
func (d *blockDetector) received() {
	d.responded = true
	d.responses++
}

// tick records the arrival of any packet.
func (d *blockDetector) tick(now time.Duration) {
	if d.responded {
		d.responded = false
		d.responseAt = now
	}
}

// add records new messages of a flow.
func (d *blockDetector) add(now time.Duration, s *sender, messages int) {
	switch e := &s.exemption; {
	case s.exempt(now):
		e.count(now, messages)
		if e.backlog() {
			s.backoff = 0
			s.retry = 0
		}
	case now < e.expires && (now-s.last-e.pause).Abs() <= timerJitter && d.responses > s.responses+1:
		// The flow runs on a timer. It got a response early, and its pause did not depend on the batch.
		s.retry += maxExemption
		*e = exemption{}
	default:
		*e = exemption{}
		if s.sentAt != 0 {
			d.resume(now, s)
		}
	}
	if s.sentAt != 0 || s.messages == 0 {
		s.messages = 0
		s.first = now
		s.sentAt = 0
		d.pending = append(d.pending, s)
	}
	s.messages += messages
	s.last = now
}

// resume starts an exemption if a flow seems to have waited for the frame with its last messages.
func (d *blockDetector) resume(now time.Duration, s *sender) {
	s.batched = float32(s.batched*0.75) + float32(s.messages)
	s.batchedTime = float32(s.batchedTime*0.75) + float32(now-s.first)
	silence := s.sentAt - s.last
	roundTrip := now - s.sentAt
	if silence < burstWindow && s.last-s.first < burstWindow {
		return // The frame was not held, so it shows nothing.
	}
	// A periodic flow is silent for less time than it was active. The peer can hold a response for
	// one window, but a still longer round trip is not mainly caused by batching.
	if silence < s.last-s.first || roundTrip > silence+d.window ||
		d.responseAt <= s.sentAt || now-d.responseAt > burstWindow+silence/thinkDivisor {
		s.stalled = 0
		return
	}
	again := s.stalled > 0
	s.stalled = min(s.stalled+silence, minStalled)
	if s.stalled < minStalled || (!again && roundTrip > burstWindow) || d.windows < s.retry {
		return
	}
	s.backoff = min(2*s.backoff+1, maxBackoff-1)
	s.retry = (d.windows | s.backoff) + 1
	// The flight is at least the mean size of recent frames, of which batched sums about four.
	s.exemption = exemption{
		flight: max(s.messages, int(s.batched/4)), roundTrip: roundTrip, pause: now - s.last,
		flightStart: now, expires: now + maxExemption*d.window,
	}
}

// flushed records that the current frame has been sent.
func (d *blockDetector) flushed(now time.Duration) {
	for _, s := range d.pending {
		s.sentAt = now
		s.responses = d.responses
		// A sender that coalesces its backlog into few segments releases more than it sent before.
		e := &s.exemption
		e.flight = max(e.flight, s.messages)
		e.measured = true
	}
	clear(d.pending)
	d.pending = d.pending[:0]
	if now >= d.windowEnd {
		d.windows++
		d.windowEnd = now + d.window
	}
}
