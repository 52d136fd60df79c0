package stream

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"sheaf/engine/split/retained"
)

const (
	// MaxStreams is how many streams one end may have opened and not yet forgotten.
	MaxStreams = 1 << 14
	// maxAccepted bounds the streams that the peer has opened. It is larger, because this end
	// remembers a stream until the peer has acknowledged its end.
	maxAccepted = 2 * MaxStreams
	// MaxSegment is the largest payload of a segment, except for a joined one. A stream sends one segment in each turn.
	MaxSegment = 1400
	// maxSparse is how many unsent bytes a stream may have and still be served while the link is full.
	maxSparse = 576
	// refusalPause is how long Open fails after the peer has refused a stream for lack of memory.
	refusalPause = time.Minute
)

var (
	// ErrFull means that this end or the peer has no room for another stream.
	ErrFull = errors.New("no room for another stream")
	// ErrInUse means that an earlier stream between the same ports has not ended yet.
	ErrInUse = errors.New("the ports are in use by another stream")
	// ErrFlood means that the peer has opened more streams than the protocol allows.
	ErrFlood = errors.New("the peer opened too many streams")
)

// A Session holds the streams to one peer. It outlives the lane's epochs.
type Session struct {
	budget   *Budget
	streams  map[Key]*Stream
	accepted int // accepted counts the streams that the peer opened.
	// serial and peerSerial are the serial numbers of the newest streams that this end and the peer have opened.
	serial, peerSerial uint32
	// priorSerial is what peerSerial was before the current frame. The codec may reorder the SYNs
	// within a frame, so only those up to this one are duplicates.
	priorSerial uint32
	fullUntil   time.Duration
	overflows   uint64

	// A stream with something to send waits in fresh for its first segment, and then takes turns
	// with the others in backlogged, as in RFC 8290.
	fresh, backlogged queue
	// inFlight is ordered by the streams' last frames.
	inFlight queue

	// retained has the retained messages that have not been put into a frame.
	retained     retained.Log[*Stream]
	isSuperseded bool // isSuperseded is the result of IsSuperseded.
	// hasPrompt is set if the frame that is being filled has anything of a stream but held bytes.
	hasPrompt bool
	mayJoin   bool // mayJoin is the argument of SetMayJoin.

	lost     lostReport
	arrivals Arrivals

	rtt    time.Duration
	timer  frameTimer
	bursts burstPredictor
}

// NewSession returns a session without streams. The budget may be nil. Once the waiting bytes fill a datagram,
// they are delayed by at most burst, so that the remaining copies of a fan-out can join them.
func NewSession(budget *Budget, burst time.Duration) *Session {
	return &Session{budget: budget, streams: make(map[Key]*Stream), timer: newFrameTimer(burst)}
}

// SetBurst changes the burst that NewSession was given.
func (s *Session) SetBurst(burst time.Duration) { s.timer.burst = burst }

// SetReliable says whether the transport of the current epoch repairs losses by itself. One-way bytes
// then ask for no acknowledgement, and replies ask less often.
func (ss *Session) SetReliable(reliable bool) { ss.timer.reliable = reliable }

// Len returns the number of streams, including those that only wait for an acknowledgement.
func (ss *Session) Len() int { return len(ss.streams) }

// Lookup returns the stream between the given ports, or nil.
func (ss *Session) Lookup(key Key) *Stream { return ss.streams[key] }

// Backlog returns how many bytes of all streams the peer is not known to have.
func (ss *Session) Backlog() (bytes int) {
	for _, s := range ss.streams {
		bytes += s.Unacknowledged()
	}
	return bytes
}

// DiscardReset drops the unacknowledged bytes of the selected streams that this end has opened and reset. If the peer
// lacks any of those bytes, it finds a gap before the reset, which resets the stream as well (SPEC.md 16.2).
func (ss *Session) DiscardReset(selects func(Key) bool) {
	for key, s := range ss.streams {
		if s.opener && s.out.rst && selects(key) {
			s.skipToReset()
		}
	}
}

// Settled reports whether the peer has acknowledged everything.
func (ss *Session) Settled() bool {
	return ss.idle() && ss.inFlight.first() == nil && ss.timer.answered()
}

// Unsent reports whether bytes, or the end of a stream, wait for a frame.
func (ss *Session) Unsent() bool { return ss.timer.due != Never }

// idle reports whether no stream has anything to send.
func (ss *Session) idle() bool {
	return ss.fresh.first() == nil && ss.backlogged.first() == nil && !ss.lost.pending()
}

// Open starts a stream, which can be written to at once.
func (ss *Session) Open(now time.Duration, key Key, d Delivery) (*Stream, error) {
	if err := ss.CanOpen(now, key); err != nil {
		return nil, err
	}
	if !ss.budget.admit() {
		return nil, ErrFull // Another session has just taken the room.
	}
	if old := ss.streams[key]; old != nil {
		old.detach() // The new SYN ends it at the peer.
	}
	s := ss.add(key, Cost)
	s.opener = true
	ss.submit(now, s, 0, d)
	return s, nil
}

// Ask is like Open, but the peer reports the stream's [Outcome] as soon as it has one, instead of
// with the server's first bytes.
func (ss *Session) Ask(now time.Duration, key Key) (*Stream, error) {
	s, err := ss.Open(now, key, Delivery{Wait: min(ss.timer.burst, askWait), Kind: Request})
	if err == nil {
		s.asked = true
	}
	return s, err
}

// CanOpen returns ErrInUse or ErrFull if Open would.
// An earlier stream keeps its ports until it is closed and the peer has acknowledged all of it.
// If only that acknowledgement is missing, CanOpen requests it, so that a later attempt succeeds.
func (ss *Session) CanOpen(now time.Duration, key Key) error {
	if old := ss.streams[key]; old != nil && !old.finished() {
		if old.closed && ss.timer.answered() {
			ss.timer.flush(now)
		}
		return ErrInUse
	}
	if now < ss.fullUntil || len(ss.streams)-ss.accepted >= MaxStreams || !ss.budget.HasRoom() {
		return ErrFull
	}
	return nil
}

func (ss *Session) newStream(key Key) *Stream {
	s := &Stream{session: ss, key: key}
	s.waiting.stream = s
	s.inFlight.stream = s
	return s
}

func (ss *Session) add(key Key, reserved int64) *Stream {
	s := ss.newStream(key)
	s.reserved = reserved
	s.out.limit = InitialWindow
	s.out.capacity = minSendBuffer
	s.in.limit = InitialWindow
	s.in.window = InitialWindow
	ss.streams[key] = s
	return s
}

func (ss *Session) forget(s *Stream) {
	delete(ss.streams, s.key)
	if !s.opener {
		ss.accepted--
	}
}

// Receive processes a segment from the peer. If that opens a stream, Receive returns it, and
// the caller must eventually close it. A segment that is not permitted, or that breaks the protocol, resets its stream.
// After ErrFlood, the caller must end the session.
func (ss *Session) Receive(now time.Duration, g *Segment, permitted bool) (*Stream, error) {
	if g.IsHeartbeat() {
		if g.flags&flagPSH != 0 {
			ss.arrivals.Flushes++
			ss.arrivals.FlushedAt = now
			ss.timer.answer(now)
		}
		return nil, nil
	}
	if g.IsLost() {
		return nil, nil
	}
	if serial := g.seq * isnInverse; g.opens() && int32(serial-ss.priorSerial) > 0 {
		if int32(serial-ss.peerSerial) > 0 {
			ss.peerSerial = serial
		}
		return ss.accept(now, g, permitted)
	}
	s := ss.streams[g.Key]
	if s == nil || g.opens() {
		return nil, nil // The segment was resent, or it crossed a reset.
	}
	if !permitted {
		s.Reset(now, Delivery{Kind: Reply})
	}
	if len(g.payload) > 0 {
		ss.bursts.replies.received()
		ss.timer.received(now, ss.rtt)
	}
	expected := s.in.next
	if !s.receive(g) {
		s.Reset(now, Delivery{Kind: Reply})
	}
	if len(g.payload) > 0 && s.in.next > expected {
		s.noteArrival(now, len(g.payload))
	}
	if s.opener && s.outcome == NoRoom {
		ss.fullUntil = now + refusalPause
	}
	s.settle()
	return nil, nil
}

// IsReply reports whether a segment can affect nothing but a stream that this end has opened.
func (ss *Session) IsReply(g *Segment) bool {
	s := ss.streams[g.Key]
	return !g.opens() && !g.IsLost() && (s == nil || s.opener)
}

// Overflows returns how many of the peer's streams were refused because the budget was full.
func (ss *Session) Overflows() uint64 { return ss.overflows }

// accept creates the stream that g opens. Its SYN-ACK is not queued until there is an outcome or data to send.
func (ss *Session) accept(now time.Duration, g *Segment, permitted bool) (*Stream, error) {
	if old := ss.streams[g.Key]; old != nil {
		old.abandon()
	}
	if ss.accepted >= maxAccepted {
		return nil, ErrFlood
	}
	ss.accepted++
	s := ss.add(g.Key, 0)
	s.peerISN = g.seq
	s.in.next = 1
	s.serial = g.seq * isnInverse
	s.asked = g.flags&flagPSH != 0
	s.tls.announced = g.flags&flagECE != 0
	// No host connects from port 0.
	permitted = permitted && g.Key.Remote.Port() != 0
	if permitted && ss.budget.admit() {
		s.reserved = Cost
		return s, nil
	}
	if permitted {
		ss.overflows++
		s.Refuse(now, NoRoom)
	} else {
		s.Refuse(now, Refused)
	}
	s.Close(now, Delivery{Kind: Reply})
	return nil, nil
}

// submit queues a stream that has something new, of size bytes, to send.
func (ss *Session) submit(now time.Duration, s *Stream, size int, d Delivery) {
	if !ss.Unsent() {
		ss.bursts.clear()
	}
	if burst := ss.timer.burst; size > 0 && d.Wait <= burst && burst <= maxBrief {
		ss.bursts.wrote(now, burst, s, size)
	}
	ss.enqueue(s)
	ss.timer.add(now, size, d)
}

// enqueue adds a stream to the next frame, without making that frame due.
func (ss *Session) enqueue(s *Stream) {
	if s.waiting.queue == nil {
		ss.fresh.push(&s.waiting)
	}
}

// unblock is called when a stream has no room for a write. If the send buffer is full, it requests the acknowledgement
// that frees it. If the credit is used up, it only sends the waiting bytes, because the peer returns credit by itself.
func (ss *Session) unblock(now time.Duration, s *Stream) {
	if s.out.written < s.out.limit {
		ss.timer.flush(now)
	} else if s.pending() {
		ss.timer.add(now, 0, Delivery{Kind: Reply})
	}
}

// Next appends the next segment to dst, or returns dst unchanged if there is none. The caller puts the segment into the
// frame with the given number. With sparseOnly, streams that have a backlog are skipped. The answer to a flush still
// includes one of their segments, because the peer takes an answer without bytes to mean that there is no backlog.
func (ss *Session) Next(dst []byte, now time.Duration, frame uint64, sparseOnly bool) []byte {
	if key, ok := ss.lost.next(frame); ok {
		ss.timer.took(0)
		return appendSegment(dst, &Segment{Key: key, flags: flagsLost})
	}
	sparseOnly = sparseOnly && !ss.timer.owesBytes
	for {
		s := ss.fresh.first()
		if s == nil && !sparseOnly {
			s = ss.backlogged.first()
		}
		switch {
		case s == nil && !ss.idle():
			return dst
		case s == nil:
			if flags, ok := ss.timer.heartbeat(now, frame); ok {
				return appendSegment(dst, &Segment{Key: heartbeatKey, flags: flags})
			}
			return dst
		case !s.pending():
			s.waiting.remove()
		default:
			sender, size := s.sender()
			isPassedOver := sparseOnly && sender.isBacklog()
			if isPassedOver || (sender != s && sender.isBacklog()) {
				ss.backlogged.push(&s.waiting) // Otherwise the backlog would get the priority of a new stream.
			}
			if !isPassedOver {
				sender.out.sentAt = now
				return ss.send(dst, sender, ss.joinedSize(sender, size), frame)
			}
		}
	}
}

func (ss *Session) send(dst []byte, s *Stream, size int, frame uint64) []byte {
	if s.opener && s.serial == 0 {
		ss.serial++
		s.isn = ss.serial * isnFactor
		s.serial = ss.serial
	}
	g := s.nextSegment(size)
	ss.isSuperseded = s.passRetained(s.out.sentBytes())
	s.frame = frame
	ss.inFlight.push(&s.inFlight)
	ss.timer.took(len(g.payload))
	ss.hasPrompt = ss.hasPrompt || !s.out.wereHeld(len(g.payload))
	switch {
	case !s.pending():
		s.waiting.remove()
	case s.Unsent() > 0 && len(g.payload) > 0 && size >= MaxSegment: // A cut before a retained message is no backlog.
		ss.backlogged.push(&s.waiting)
	}
	return appendSegment(dst, &g)
}

// Deadline returns when the next frame is due, or [Never].
func (ss *Session) Deadline() time.Duration {
	if !ss.Unsent() {
		return ss.timer.deadline()
	}
	return min(ss.timer.deadline(), ss.bursts.deadline())
}

// Writes returns the times of the hosts' writes whose wait ends with the frame that is being filled. Behind a backlog,
// their bytes leave later. The result is borrowed until the next call into the session.
func (ss *Session) Writes() []WriteGroup {
	if ss.timer.payload == 0 {
		return nil
	}
	return ss.timer.writes.groups
}

// Flushed records that a frame of size bytes was written, with or without segments. The argument answers is true if the
// frame answers the peer's request for an acknowledgement. Flushed reports whether the frame must ask for one.
func (ss *Session) Flushed(now time.Duration, frame uint64, size int, answers bool) (asks bool) {
	ss.hasPrompt = false
	return ss.timer.flushed(now, frame, size, answers, ss.idle())
}

// Heard records that a frame arrived from the peer, which has decoded the given number of frames.
// It must be called before the segments of that frame are received.
func (ss *Session) Heard(now time.Duration, frames uint64, rtt time.Duration) {
	ss.rtt = rtt
	ss.priorSerial = ss.peerSerial
	ss.timer.heard(now, frames)
	ss.lost.heard(frames)
	ss.bursts.replies.beginFrame()
	for s := ss.inFlight.first(); s != nil && s.frame <= frames; s = ss.inFlight.first() {
		s.inFlight.remove()
		s.exchange.acknowledged()
		s.acknowledge(s.out.next)
		s.settle()
	}
}

// LastHeard returns the time of the last call to Heard or Resume.
func (ss *Session) LastHeard() time.Duration { return ss.timer.heardAt }

// SetHeartbeat makes the session ask for an acknowledgement whenever the peer has been silent for
// the interval. Zero turns that off.
func (ss *Session) SetHeartbeat(interval time.Duration) { ss.timer.interval = interval }

// Probe makes a frame ask for an acknowledgement no later than the time by, as a heartbeat does.
// It does nothing if the peer has been heard, or asked for an acknowledgement, after the time since.
// On a reliable transport the peer's frames ask for no answer, so this end must also have sent something since.
func (ss *Session) Probe(by, since time.Duration) {
	t := &ss.timer
	isUnheard := t.reliable && t.sentAt <= since
	if isUnheard || max(t.heardAt, t.askedAt) <= since {
		t.revealAt = min(t.revealAt, by)
	}
}

// Flush sends everything at once, and asks the peer to do the same.
func (ss *Session) Flush(now time.Duration) { ss.timer.flush(now) }

// Flushing reports whether the peer has yet to acknowledge a Flush.
func (ss *Session) Flushing() bool { return !ss.timer.answered() }

// Resume begins a new epoch with the same session at the peer. Everything that is unacknowledged is
// sent again, and so is the credit.
func (ss *Session) Resume(now time.Duration) {
	var again []*Stream
	for _, q := range [...]*queue{&ss.inFlight, &ss.backlogged, &ss.fresh} {
		for s := q.first(); s != nil; s = q.first() {
			s.in.owed = s.in.owed || (s.inFlight.queue != nil && !s.PeerClosed())
			s.hint.owed = s.hint.owed || (s.inFlight.queue != nil && s.hint.used)
			s.resumeClientTLS()
			s.exchange.resume()
			s.out.next = s.out.acked
			s.inFlight.remove()
			s.waiting.remove()
			again = append(again, s)
		}
	}
	// The SYNs must keep their order, because the peer drops a SYN as a duplicate if an earlier frame had a newer one.
	slices.SortStableFunc(again, func(a, b *Stream) int { return cmp.Compare(ss.synOrder(a), ss.synOrder(b)) })
	for _, s := range again {
		ss.fresh.push(&s.waiting)
	}
	ss.mayJoin = false
	ss.lost.resume()
	ss.timer.resume(now, len(again) > 0 || ss.lost.pending())
}

// synOrder sorts established streams first, then those whose SYN was sent, and then the new ones.
func (ss *Session) synOrder(s *Stream) int64 {
	switch {
	case !s.opener || s.out.acked > 0:
		return -1 << 32
	case s.serial == 0:
		return 1
	}
	return int64(int32(s.serial - ss.serial))
}

// Reset ends all streams, because the peer has lost its session or this end is about to announce a new one.
// The next session reports the connections that were still open at the peer.
func (ss *Session) Reset() {
	ss.lost.resume()
	for _, s := range slices.Collect(maps.Values(ss.streams)) {
		if s.openAtPeer() {
			ss.lost.add(s.key)
		}
		s.abandon()
	}
	ss.serial = 0
	ss.peerSerial = 0
	ss.priorSerial = 0
	ss.fullUntil = 0
	ss.timer.reset()
}
