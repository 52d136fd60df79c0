package lanecore

import (
	"math"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/thin"
	"sheaf/tunnel"
)

// Never is later than any reading of the clock.
const Never time.Duration = math.MaxInt64

// A Config describes one end of a lane for one epoch.
type Config struct {
	Codec *aggregate.Lane
	// Queue supplies the packets of each poll. It is nil if the driver calls [End.Add] instead.
	Queue Queue
	Class tunnel.Class
	// Path is the state of the path until the first call of [End.SetPath].
	Path tunnel.Path
	// Stall is the shortest time without progress that ends the epoch. If it is zero, this end
	// detects no stalls, and sends no reports for the peer to detect them by.
	Stall time.Duration

	// Datagrams is set if both ends and the transport support thin datagrams. StreamOnly then stops
	// this end from sending them, and Padded says that the codec pads its frames.
	Datagrams, StreamOnly, Padded bool
	// PeerMaySleep is passed on to [thin.Config].
	PeerMaySleep bool

	// Reliable is set if the transport has no datagrams and both ends report only the frames that ask
	// for it (SPEC.md 19).
	Reliable bool

	// MaxAge is the age at which the Queue drops packets on a fast path. If it is set, both ends stamp their streams,
	// and [End.Expire] drops what an outage has delayed (SPEC.md 21). Began is then the start of the epoch.
	MaxAge, Began time.Duration
	// Suspended, if set, returns the total time for which the driver's clock has stood
	// still while its host was suspended.
	Suspended func() time.Duration

	// OnFrame, if set, is called for each frame that this end sends. The arrivals say when its packets
	// were queued, apart from segments, and are borrowed for the call.
	OnFrame func(now time.Duration, f Frame, arrivals []Arrival)
	// Stopwatch, if set, reads the driver's clock before and after the codec encodes a frame or a part. It only
	// measures CPU time. Without it, the codec assumes a server's core that keeps up.
	Stopwatch func() time.Duration
}

// A Queue holds the packets that wait for the lane.
type Queue interface {
	// Bytes returns their size.
	Bytes() int
	// Take removes the packets that are next in line, until their size reaches budget. With sparseOnly,
	// it takes only small packets of sparse flows. They are borrowed until Recycle.
	Take(now time.Duration, budget int, sparseOnly bool) []Packet
	Recycle()
}

// A Packet is an IP packet with the time at which it was queued.
type Packet struct {
	At   time.Duration
	Data []byte
}

// Streams supplies the segments of split mode. They bypass the Queue, which may drop packets. The
// methods are those of a Session of package engine/split/stream.
type Streams interface {
	SetReliable(bool)
	Deadline() time.Duration
	Next(dst []byte, now time.Duration, frame uint64, sparseOnly bool) []byte
	Held() (unsent int, onlyHeld bool)
	Flushed(now time.Duration, frame uint64, size int, answers bool) (asks bool)
	Heard(now time.Duration, frames uint64, rtt time.Duration)
}

// A Frame describes a frame that was sent or received.
type Frame struct {
	Size     int  // Size excludes the transport's overhead.
	Packets  int  // Packets is 0 for a report.
	Datagram bool // Datagram is set unless the frame was on the stream.
}

// An End is one gateway's end of a lane for one epoch. It is not safe for concurrent use.
//
// The driver calls [End.Poll] at the [End.Deadline], and whenever the Queue, the Streams or the path
// have changed. It calls [End.Skip] before each frame on the peer's stream, [End.Receive] for each of
// the peer's datagrams, [End.Next] after either, and [End.Decoded] and then [End.Expire] for each frame
// that it has decoded.
type End struct {
	cfg  Config
	path tunnel.Path
	out  thin.Output

	pacer   pacer
	framer  framer
	channel channel
	lag     lag
	stamper stamper
	expiry  expiry
	turns   turns

	streams Streams // streams is nil in packet mode.
	segment []byte  // segment is the buffer for Streams.Next.
	// offerFirst is set until a frame with segments has followed this end's offer on the stream.
	offerFirst bool

	// transferUntil is until when the bulk lane counts as receiving a transfer. See noteTransfer.
	transferUntil time.Duration
	// keepBuffersUntil is when trimBuffers may release large buffers.
	keepBuffersUntil time.Duration

	// These are set if the last poll left packets or segments behind because the path was full.
	packetsBlocked, segmentsBlocked bool
}

// New returns an End at the beginning of an epoch.
func New(cfg Config) *End {
	e := &End{cfg: cfg, path: cfg.Path, pacer: pacer{class: cfg.Class}, framer: framer{merger: &cfg.Codec.Merger}}
	e.channel = newChannel(&e.cfg, &e.path)

	began := e.withSuspends(cfg.Began)
	e.stamper = stamper{began: began}
	e.expiry = expiry{clock: newPeerClock(began), heardAt: began}
	return e
}

// BeginSplit starts split mode. With afterOffer, the first segments travel on the stream, because a
// datagram could overtake the offer that this end has just written there (SPEC.md 16.1).
func (e *End) BeginSplit(s Streams, afterOffer bool) {
	e.streams = s
	e.offerFirst = afterOffer
	s.SetReliable(e.cfg.Reliable)
}

// Retime replaces the codec's delays from the next frame on, unless timing is the same as last time.
func (e *End) Retime(timing *aggregate.Config) { e.framer.timing = timing }

// Path returns the state of the path as it was last set, with a round trip that is no longer than the
// peer's answers have since shown.
func (e *End) Path() tunnel.Path { return e.channel.roundTrip.apply(e.path) }

// SetPath records the state of the path. acked says that the transport has received an
// acknowledgement since the last call, so that path.InFlight covers all earlier polls.
func (e *End) SetPath(now time.Duration, path tunnel.Path, acked bool) {
	if acked {
		e.pacer.acknowledged()
	}

	wasSilent := e.path.Silent
	e.path = path
	e.channel.pathChanged(now, wasSilent)
	if wasSilent && !path.Silent {
		e.stamper.outageEnded(e.channel.acked)
	}
}

// hasStamps reports whether the epoch has stamps.
func (e *End) hasStamps() bool { return e.cfg.MaxAge > 0 }

// withSuspends converts the present time to the clock of the stamper and the expiry. That clock runs during a suspend,
// as the peer's does. The timers leave a suspend out, because the peer could not be heard meanwhile.
func (e *End) withSuspends(now time.Duration) time.Duration {
	if e.cfg.Suspended == nil {
		return now
	}
	return now + e.cfg.Suspended()
}

// maxAge returns the age at which the Queue drops packets on the present path.
func (e *End) maxAge() time.Duration { return max(e.cfg.MaxAge, ExchangeTime(e.Path())) }

// PostponeStall restarts the wait for an acknowledgement that has a reason to be late.
func (e *End) PostponeStall(now time.Duration) { e.channel.postponeStall(now) }

// Deadline returns when the next poll is due if nothing else happens, or Never.
func (e *End) Deadline() time.Duration {
	frameAt, _ := e.FrameDue()
	at := min(frameAt, e.channel.deadline())

	// Blocked segments wait for room on the path. Their own deadline would only cause futile polls.
	segmentsAt := Never
	if !e.segmentsBlocked {
		segmentsAt = e.segmentsDue()
	}
	at = min(at, e.turns.deadline(segmentsAt))

	if e.blocked() && !e.path.Silent {
		at = min(at, e.pacer.retryAt(e.path))
	}
	return at
}

func (e *End) blocked() bool { return e.packetsBlocked || e.segmentsBlocked }

// FrameDue returns when and why the packets that have been added must be sent, or Never.
func (e *End) FrameDue() (time.Duration, aggregate.Reason) { return e.framer.due(e.path) }

// AckDue returns when a frame must acknowledge the peer's frames even if it has no packets, or Never.
func (e *End) AckDue() time.Duration { return min(e.channel.reportAt, e.channel.answerAt()) }

// DatagramsDue returns when thin datagrams need a poll, for an answer or a repair, or Never. It is the
// part of the Deadline that the peer's datagrams and marks can bring forward.
func (e *End) DatagramsDue() time.Duration { return e.channel.datagramDeadline() }

// DatagramStats returns the counters of thin datagrams.
func (e *End) DatagramStats() thin.Stats {
	if e.channel.thin == nil {
		return thin.Stats{}
	}
	return e.channel.thin.Stats()
}

// segmentsDue returns when split mode needs a frame, or Never.
func (e *End) segmentsDue() time.Duration {
	if e.streams == nil {
		return Never
	}
	return e.streams.Deadline()
}
