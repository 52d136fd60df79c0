package transfer

import (
	"slices"
	"sync"
	"time"

	"sheaf/tunnel/internal/congestion"
)

const (
	// maxChunks bounds the outstanding chunks. Full-size chunks reach the
	// flow-control limit first.
	maxChunks = 4096
	// maxProbes is how many probes may arrive on the QUIC stream, while no chunk
	// arrives, before the sender falls back to the stream.
	maxProbes = 2
	// The stream then carries everything for a pause, which doubles until a chunk arrives again.
	minPause, maxPause = 10 * time.Second, 10 * time.Minute
	// burstTime is how far a sender may run ahead of its pacing rate, to allow
	// for timer granularity.
	burstTime = 2 * time.Millisecond
	// reorderDivisor lets a chunk be overtaken by an eighth of a round trip (RFC 9002 section 6.1.2).
	reorderDivisor = 8
)

// A chunk is a part of the stream that travels in one datagram. Its bounds never change, because
// its offset is the nonce.
type chunk struct {
	span
	datagram congestion.SentDatagram
	state    chunkState
	markers  uint8 // markers counts the bytes at its end that have served as markers or notices.
}

type chunkState uint8

const (
	waiting chunkState = iota // It is new or was lost.
	inFlight
	settled // It has arrived, or the QUIC stream has taken it.
)

// A recordBuffer holds the largest record. A lane has one only while it writes, and keeps a buffer of
// its own for records of up to smallRecord bytes.
type recordBuffer = [maxRecordHeader + maxRecord]byte

const smallRecord = 2 << 10

var freeRecords = sync.Pool{New: func() any { return new(recordBuffer) }}

// A sender decides what is sent when, and on which channel. It has no clock or lock.
type sender struct {
	path    Path
	headers int // headers is the size of the IP and UDP headers.

	written  int64   // written counts the bytes that were accepted.
	read     int64   // read is how many of them the peer is known to have read.
	chunks   []chunk // chunks ascend, and start with the first that is not settled.
	data     buffer  // data holds their bytes.
	waiting  int     // waiting counts the chunks in that state, and none is before chunks[next].
	next     int
	inFlight int       // inFlight counts the bytes of the chunks in that state.
	paced    time.Time // paced is when the next chunk may leave.

	records []byte        // records is what waits for the QUIC stream. It is owned.
	large   *recordBuffer // large, if set, was taken from freeRecords to hold them.
	cursor  int64

	// overtaker is the send time of the newest acknowledged chunk. Chunks sent
	// before it count as lost at lossAt, if that is set.
	overtaker, lossAt time.Time
	lostUntil         int64 // lostUntil is the end of the last chunk that was ever lost.

	progress  time.Time // progress is when the timeout last started.
	probed    time.Time // probed is when the unanswered probe was sent, or zero.
	probes    int       // probes counts those since a chunk last arrived.
	probeSent time.Time // probeSent is when the last probe was sent, answered or not.
	pause     time.Duration
	paused    time.Time // paused is when the pause ends.
	marker    marker
	notice    notice
	returns   returnPath
}

// room returns how many bytes may be accepted as a record, and as chunks. A record needs no
// credit, because QUIC has its own. It must still fit into the peer's buffer behind a lost chunk.
func (s *sender) room() (asRecord, asChunks int64) {
	asRecord = maxOffset
	if len(s.chunks) > 0 {
		asRecord = creditLimit(s.chunks[0].from) - s.written
	}
	return asRecord, min(creditLimit(s.read)-s.written, int64(maxChunks-len(s.chunks))*maxChunk)
}

// addRecord accepts bytes for the QUIC stream. With ask, the peer answers with a receipt.
func (s *sender) addRecord(b []byte, ask bool) {
	if len(s.records) == 0 && len(b) > smallRecord {
		s.large = freeRecords.Get().(*recordBuffer)
		s.records = s.large[:0]
	}
	r := record{span{s.written, s.written + int64(len(b))}, ask}
	s.records = append(appendRecord(s.records, r, s.cursor), b...)
	s.written = r.to
	if !ask {
		s.cursor = r.to
	}
}

// wrote removes the first n bytes of the records, which the QUIC stream has taken.
func (s *sender) wrote(n int) {
	if n < len(s.records) {
		s.records = s.records[n:]
		return
	}
	s.records = s.records[:0]
	if s.large != nil || cap(s.records) > 2*smallRecord {
		s.records = nil
	}
	if s.large != nil {
		freeRecords.Put(s.large)
		s.large = nil
	}
}

// addChunks accepts bytes for datagrams.
func (s *sender) addChunks(now time.Time, b []byte) {
	if len(s.chunks) == 0 {
		s.progress = now
		s.notice.postpone(now, 0)
		s.data.release(s.written, true)
	}
	s.data.write(s.written, b)
	s.chunks = slices.Grow(s.chunks, len(b)/maxChunk+1)
	for end := s.written + int64(len(b)); s.written < end; s.waiting++ {
		next := span{s.written, min(s.written+maxChunk, end)}
		s.chunks = append(s.chunks, chunk{span: next})
		s.written = next.to
	}
}

// ready reports whether a chunk can be sent as soon as pacing allows. Only
// retransmissions are checked against the window, which may have shrunk far
// below them. The lane already keeps new bytes within it.
func (s *sender) ready(p congestion.Path) bool {
	if s.waiting == 0 || !s.probed.IsZero() {
		return false
	}
	for s.chunks[s.next].state != waiting {
		s.next++
	}
	return s.chunks[s.next].datagram.Sent().IsZero() || s.inFlight <= p.Window*3/2
}

// nextChunk returns the next chunk that is due, and counts it as sent.
func (s *sender) nextChunk(now time.Time, p congestion.Path) (_ span, again, ok bool) {
	if m, ok := s.marker.take(now, s.path, s.chunks); ok {
		return m, true, true
	}
	if !s.ready(p) || s.paced.After(now.Add(burstTime)) {
		return span{}, false, false
	}
	c := &s.chunks[s.next]
	size := s.headers + overhead + c.len()
	if s.inFlight == 0 {
		s.progress = now
	}
	if now.After(s.paced) {
		s.paced = now
	}
	s.paced = s.paced.Add(time.Duration(size) * time.Second / time.Duration(p.Pace))
	again = !c.datagram.Sent().IsZero()
	c.state = inFlight
	c.datagram = s.path.RecordDatagram(now, size)
	s.waiting--
	s.inFlight += c.len()
	return c.span, again, true
}

// receive processes a receipt.
func (s *sender) receive(now time.Time, r receipt, p congestion.Path) {
	if r.read > s.written {
		return
	}
	s.read = max(s.read, r.read)
	d := congestion.Delivery{ReturnQueue: s.returns.queue(now, r.clock)}
	held := r.held
	for i := range s.chunks {
		c := &s.chunks[i]
		for len(held) > 0 && held[0].to < c.to {
			held = held[1:]
		}
		if c.to > r.read && len(held) == 0 {
			break
		}
		// The peer may have read the start of a chunk, and hold the rest.
		hasArrived := c.to <= r.read || max(c.from, r.read) >= held[0].from
		if c.state == settled || c.datagram.Sent().IsZero() || !hasArrived {
			continue
		}
		if c.state == inFlight {
			d.Arrived.Add(c.datagram)
			// An answer that comes too soon is for an earlier copy of the chunk.
			if rtt := now.Sub(c.datagram.Sent()) - r.delay; c.from == r.newest && rtt >= p.MinRTT/2 {
				d.Newest = c.datagram
				d.RTT = max(rtt, time.Microsecond)
			}
		}
		s.settle(c)
		s.progress = now
		s.probed = time.Time{}
		s.probes = 0
		s.pause = 0
		s.marker.chunkArrived()
		s.notice.postpone(now, c.len())
	}
	if sent, ok := s.marker.answeredBy(r); ok {
		d.Newest = sent
		d.RTT = max(now.Sub(sent.Sent())-r.delay, time.Microsecond)
		s.progress = now
		s.probed = time.Time{}
	}

	var overtaken time.Time // Chunks that were sent before this time are lost.
	reordering := max(d.RTT/reorderDivisor, time.Millisecond)
	if d.RTT > 0 {
		overtaken = d.Newest.Sent().Add(-reordering)
	}
	if r.probed && s.probeSent.After(overtaken) {
		overtaken = s.probeSent
		s.progress = now
		s.probed = time.Time{}
	}
	reported := int64(maxOffset)
	if len(r.held) == maxReported { // The receipt had no room for the rest.
		reported = r.held[maxReported-1].to
	}
	s.lose(&d, overtaken, reported)
	s.trim()
	if d.RTT > 0 {
		s.overtaker = d.Newest.Sent()
		s.lossAt = time.Time{}
		// At the end of a transfer, no later chunk reveals the last losses (RFC 9002 section 6.1.2).
		if reported == maxOffset &&
			slices.ContainsFunc(s.chunks, func(c chunk) bool { return c.wasSentBefore(s.overtaker) }) {
			s.lossAt = now.Add(reordering + p.ReceiptInterval())
		}
	}
	s.path.RecordDelivery(now, d)
}

// isRepairing reports whether a chunk that was lost, or has needed a notice, has not arrived yet.
func (s *sender) isRepairing() bool {
	return (len(s.chunks) > 0 && s.chunks[0].from < s.lostUntil) || s.notice.covers(s.chunks)
}

// sendNotice adds a notice to the records, if one is due.
func (s *sender) sendNotice(now time.Time, p congestion.Path) {
	if b, ok := s.notice.take(now, s.chunks, p); ok {
		s.records = s.data.appendSpan(appendRecord(s.records, record{span: b}, s.cursor), b)
		s.cursor = b.to
	}
}

// wasSentBefore reports whether the chunk is in flight and was sent before the given time.
func (c *chunk) wasSentBefore(t time.Time) bool {
	return c.state == inFlight && c.datagram.Sent().Before(t)
}

// lose marks the chunks in flight as lost if they were sent before a time and
// start below an offset. It queues them for retransmission and adds them to d.
func (s *sender) lose(d *congestion.Delivery, before time.Time, below int64) {
	for i := range s.chunks {
		c := &s.chunks[i]
		if c.from < below && c.wasSentBefore(before) {
			d.Lost.Add(c.datagram)
			s.lostUntil = max(s.lostUntil, c.to)
			s.inFlight -= c.len()
			c.state = waiting
			s.waiting++
			s.next = min(s.next, i)
		}
	}
}

func (s *sender) settle(c *chunk) {
	switch c.state {
	case waiting:
		s.waiting--
	case inFlight:
		s.inFlight -= c.len()
	}
	c.state = settled
}

// trim forgets the chunks at the front that are settled.
func (s *sender) trim() {
	n := slices.IndexFunc(s.chunks, func(c chunk) bool { return c.state != settled })
	if n < 0 {
		s.chunks = nil
		s.next = 0
		s.lossAt = time.Time{}
		s.data.release(s.written, true)
		return
	}
	s.chunks = slices.Delete(s.chunks, 0, n) // Reslicing would make addChunks allocate again and again.
	s.next = max(s.next-n, 0)
	s.data.release(s.chunks[0].from, false)
}

// expiry returns when overtaken chunks count as lost, or else when a receipt is overdue. It applies while
// there are chunks.
func (s *sender) expiry(p congestion.Path) time.Time {
	if !s.lossAt.IsZero() {
		return s.lossAt
	}
	since := s.progress
	if s.inFlight == 0 && s.paced.After(since) {
		since = s.paced // No receipt is due before the next chunk has left.
	}
	if !p.Policed { // A policer delays nothing that it passes.
		since = since.Add(p.TransmitTime(2 * maxChunk))
	}
	if s.probes > 0 { // The peer's interval follows its own estimate of the round trip, which can be much longer.
		return since.Add(p.Timeout() + congestion.MaxReceiptInterval)
	}
	return since.Add(p.Timeout() + p.ReceiptInterval())
}

// expire retransmits chunks that later ones have overtaken. If a receipt is
// overdue, it sends a marker and a probe, unless QUIC is still trying to deliver the
// previous probe. Behind a policer the marker goes alone, because QUIC would
// repeat the probe without any pacing.
func (s *sender) expire(now time.Time) {
	s.progress = now
	if !s.lossAt.IsZero() {
		var d congestion.Delivery
		s.lose(&d, s.overtaker, maxOffset)
		s.lossAt = time.Time{}
		s.path.RecordDelivery(now, d)
		return
	}
	if !s.probed.IsZero() && !s.path.AckedSince(s.probed) {
		return
	}
	p, _ := s.path.Estimates()
	isPoliced := s.marker.suspectsPolicer(p)
	hasMarker := s.marker.place(s.chunks)
	if isPoliced && hasMarker {
		return
	}
	s.probes++
	if s.probes > maxProbes {
		s.pause = min(max(2*s.pause, minPause), maxPause)
		s.paused = now.Add(s.pause)
		s.probes = 0
		s.repair(now, len(s.chunks))
		return
	}
	s.probed = now
	s.probeSent = now
	s.repair(now, 1)
}

// repair hands the first n chunks over to the QUIC stream.
func (s *sender) repair(now time.Time, n int) {
	var d congestion.Delivery
	for i := range s.chunks[:n] {
		c := &s.chunks[i]
		if c.state == inFlight {
			d.Abandoned.Add(c.datagram)
		}
		if c.state != settled {
			s.records = s.data.appendSpan(appendRecord(s.records, record{c.span, true}, s.cursor), c.span)
			s.settle(c)
		}
	}
	s.trim()
	if len(s.chunks) == 0 {
		s.probed = time.Time{}
	}
	s.path.RecordDelivery(now, d)
}

// abandon drops all chunks and records.
func (s *sender) abandon(now time.Time) {
	var d congestion.Delivery
	for _, c := range s.chunks {
		if c.state == inFlight {
			d.Abandoned.Add(c.datagram)
		}
	}
	s.chunks = nil
	s.waiting = 0
	s.inFlight = 0
	s.records = nil
	s.trim()
	s.path.RecordDelivery(now, d)
}

// A returnPath measures the queueing delay of receipts from the peer's
// timestamps. The window would otherwise mistake congestion on the return path
// for a queue that it has caused.
type returnPath struct {
	at    time.Time
	clock uint16
	delay time.Duration // delay is how much longer the last receipt took than the quickest.
}

const (
	// driftDivisor lets the peer's clock be slow by 0.1 %.
	driftDivisor = 1000
	// maxReceiptGap is the longest pause over which a receipt's clock can be followed.
	maxReceiptGap = 1 << 14 * clockUnit
)

func (p *returnPath) queue(now time.Time, clock uint16) time.Duration {
	here, there := now.Sub(p.at), time.Duration(int16(clock-p.clock))*clockUnit
	p.at = now
	p.clock = clock
	p.delay = max(p.delay+here-there-here/driftDivisor, 0)
	if here > maxReceiptGap {
		p.delay = 0
	}
	return max(p.delay-clockUnit, 0)
}
