package seal

import (
	"encoding/binary"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/internal/base/recordcipher"
)

// A Piece locates one run of content in a decrypted payload. The markers that precede it are at [From:At], and the
// content is at [At:To].
type Piece struct {
	From, At, To int
	Type         byte // the content type of its record
	Plain        bool // whether the bytes are unchanged from the segment, including the record header
	Protected    bool // whether they are Plain and still encrypted
	Start        bool // whether they start a record
	Cut          bool // whether the end of their last message was omitted
	Closing      bool // whether they are the content type and padding that end a TLS 1.3 record
}

// An Opener decrypts the records of one direction of a connection, one TCP segment at a time, in the order of
// capture. It tracks the state of the peer's Sealer, so that it sends only what the Sealer lacks.
type Opener struct {
	// Again is set if the last decrypted segment was a retransmission.
	Again bool
	// Missed is set when content passes without being decrypted. The caller resets it.
	Missed bool

	conn    *Conn
	scratch *scratch

	// These fields describe the TCP stream.
	next    seqnum.Value // the next expected sequence number
	started bool         // whether next is valid
	counted bool         // whether the stream was seen from its start, so that records can be counted
	tls     bool         // whether TLS has started
	lost    bool         // whether the record boundaries are unknown
	changed bool         // whether a ChangeCipherSpec has been seen
	early   int          // segments of another protocol seen before TLS started

	// These fields describe the current record.
	kind   byte
	head   [HeadLen]byte // its header, which may arrive in several segments
	have   int           // bytes of an incomplete header seen so far
	rest   int           // bytes of the record that are still to come
	inside bool          // whether it spans segments and is being decrypted into part
	gather bool          // whether its ciphertext is being collected in part.inner, to test the keys on
	part   part

	ring            ring
	keys            keyring
	peer            peerSealer
	opened          bool // whether the current segment must go through the peer's Sealer
	worthDecrypting bool // whether the rest of the handshake flight is long enough to be worth decrypting
	changes         int  // key changes in the current segment
	secrets         entries

	messages  transcript // mirrors the peer's hash of the handshake, in the server's direction
	expected  textName   // the hash of the client's Finished record, if the peer has predicted it
	predicted bool
}

// A peerSealer is the Opener's model of the Sealer at the other gateway.
type peerSealer struct {
	position
	keys    *Keys // the keys that it is using
	hasKeys bool  // whether it has been sent any keys
	next    int   // the index that it will give to the next keys that it receives
}

const (
	// maxBehind is how far before the expected sequence number a segment may start and still count as a
	// retransmission. parsers.Stream uses the same value.
	maxBehind = 16 << 20

	// maxEarly is how many segments of another protocol may precede TLS on a connection. NATS has one, and SMTP
	// and IMAP have a few.
	maxEarly = 32

	// minFlight is the shortest handshake record that is decrypted when it is the last in its segment. A lone
	// Finished is shorter, and decrypting it saves less than sending the secret costs, unless its contents can be
	// computed from the transcript.
	minFlight = 256

	// maxTrials bounds how many possible record starts are tried in a segment when the boundaries are unknown.
	// Random bytes look like a record header about once in 2^24 positions.
	maxTrials = 4
)

// restart resets the Opener for a new connection whose first byte has the given sequence number.
func (o *Opener) restart(first seqnum.Value) {
	o.Clear()
	o.started = true
	o.counted = true
	o.next = first
}

// resetPeer records that the peer's Sealer has lost its state, so that everything it needs is sent again.
func (o *Opener) resetPeer() {
	o.peer = peerSealer{}
	clear(o.secrets.b)
	o.secrets = entries{}
	o.predicted = false
	o.inside = false // The peer no longer has the start of the current record.
	o.messages.stop()
	o.keys.clearFromPeer()
}

// Lost reports whether the record boundaries are unknown, because the start of the stream or some later bytes were
// missed. The stream may then not be TLS at all.
func (o *Opener) Lost() bool { return o.lost }

// Clear erases the connection's keys and buffered plaintext.
func (o *Opener) Clear() {
	o.keys.clear()
	clear(o.part.inner[:cap(o.part.inner)])
	clear(o.secrets.b)
	*o = Opener{conn: o.conn, scratch: o.scratch}
}

// dropKeys erases the keys but keeps the position in the TCP stream.
func (o *Opener) dropKeys() {
	o.keys.clear()
	o.ring.clear()
	o.inside = false
}

// Open decrypts a segment's payload, whose first byte has the sequence number seq. It appends the result to dst
// and its parts to pieces. If nothing can be decrypted, it returns dst unchanged and false, and the caller sends
// the original payload. Any pieces that were appended in that case still describe the payload's records.
func (o *Opener) Open(dst []byte, pieces []Piece, seq seqnum.Value, payload []byte) ([]byte, []Piece, bool) {
	w := writer{b: dst, last: len(dst), pieces: pieces}
	o.opened = false
	o.Again = false
	o.changes = 0
	if o.conn.outClosed {
		return dst, pieces, false
	}
	if !o.started {
		o.started = true
		o.lost = true
		o.next = seq
	}
	if o.peer.next > maxKeys/2 && !o.inside {
		o.peer = peerSealer{} // Restart the peer's list of keys before it fills up.
	}
	end := seq.Add(seqnum.Size(len(payload)))
	switch behind := seq.Size(o.next); {
	case seq == o.next:
		o.next = end
		o.advance(&w, seq, payload)
	case seq.LessThan(o.next) && behind <= maxBehind && !o.next.LessThan(end):
		o.retransmission(&w, seq, payload)
	case seq.LessThan(o.next) && behind <= maxBehind:
		w.passThrough = true
		seq = o.next
		payload = payload[behind:]
		o.next = end
		o.advance(&w, seq, payload)
	default:
		o.lose()
		o.next = end
		o.advance(&w, seq, payload)
	}
	o.conn.updateUsage()
	if o.opened {
		return w.b, w.pieces, true
	}
	o.messages.stop() // The segment bypasses the peer's Sealer, so the peer's transcript is incomplete.
	if w.passThrough {
		return dst, pieces, false
	}
	return dst, w.pieces, false
}

// lose records a gap in the stream, after which the record boundaries are unknown.
func (o *Opener) lose() {
	o.lost = true
	o.have = 0
	o.rest = 0
	o.inside = false
	o.gather = false
	o.keys.proven = false
	o.messages.stop()
}

// advance processes bytes that have not been seen before.
func (o *Opener) advance(w *writer, seq seqnum.Value, p []byte) {
	if !o.tls && !o.begins(p) {
		return
	}
	for len(p) > 0 {
		n := 0
		switch {
		case o.lost:
			n = o.resync(w, seq, p)
		case o.rest > 0:
			n = o.pass(w, p)
		default:
			n = o.begin(w, seq, p)
		}
		seq.UpdateForward(seqnum.Size(n))
		p = p[n:]
	}
}

// begins reports whether TLS starts with p, or may have started before the stream was first seen.
func (o *Opener) begins(p []byte) bool {
	if hello(p) {
		o.tls = true
		o.lost = false
		return true
	}
	if o.counted {
		o.early++
		if o.early > maxEarly {
			o.counted = false
		}
		return false
	}
	o.tls = true
	o.lost = true
	return true
}

// parseHead returns the content type and body length from a record header, and whether they are valid.
func parseHead(b []byte) (kind byte, size int, ok bool) {
	size = int(binary.BigEndian.Uint16(b[3:]))
	ok = b[0] >= changeCipherSpec && b[0] <= heartbeat && b[1] == 3 && b[2] <= 4 && size <= MaxFragment
	return b[0], size, ok
}

// wholeRecords reports whether p ends at a record boundary. rest is the remaining length of its first record.
func wholeRecords(p []byte, rest int) bool {
	for rest < len(p) {
		p = p[rest:]
		if len(p) < HeadLen {
			return false
		}
		_, size, ok := parseHead(p)
		if !ok {
			return false
		}
		rest = HeadLen + size
	}
	return rest == len(p)
}

// protected reports whether a record of the given type is encrypted at this point in the stream. In TLS 1.3 that
// applies to application data, and in TLS 1.2 to everything after a ChangeCipherSpec.
func (o *Opener) protected(kind byte) bool {
	return kind == applicationData || (!o.conn.suite.TLS13() && (o.changed || o.keys.current != nil))
}

// begin processes as much of a new record as p holds, and returns the number of bytes consumed.
func (o *Opener) begin(w *writer, seq seqnum.Value, p []byte) int {
	// The header may have begun in earlier segments, and may end in a later one.
	had := o.have
	if took := copy(o.head[had:], p); had+took < HeadLen {
		return o.cut(w, p)
	}
	kind, size, ok := parseHead(o.head[:])
	if !ok {
		// The caller passes the same bytes to resync, which searches for a record boundary.
		o.lose()
		return 0
	}
	o.kind = kind
	o.have = 0
	o.rest = HeadLen + size - had
	o.gather = false

	// An unencrypted record needs no keys. The hellos identify the connection's secrets and its cipher suite, and a
	// ServerHello can be shortened by a reference to the ClientHello.
	if !o.protected(kind) {
		if had == 0 && kind == handshake {
			o.conn.hello(p, o.conn.fromClient)
			if o.rest <= len(p) && !w.passThrough && o.answer(w, p[:o.rest]) {
				return HeadLen + size
			}
		}
		return o.plain(w, p, true)
	}

	// The secrets may have arrived since the last record. A Finished that the peer has predicted needs none.
	o.conn.lookUp()
	if had == 0 && o.rest <= len(p) && !w.passThrough && o.writePredicted(w, p[:o.rest]) {
		return HeadLen + size
	}
	// A short record at the end of a flight saves less than its secret costs, as minFlight explains.
	o.worthDecrypting = o.messages.hash != nil || len(p) >= minFlight || o.rest < len(p) || !wholeRecords(p, o.rest)
	switch {
	case w.passThrough:
		// The segment travels unchanged, so only the position in the stream is tracked.
	case o.rest <= len(p):
		return o.record(w, seq, p, had)
	case o.keys.certain(o) && o.canSendKeys() && o.keys.current.fits(o.head, had, p) && o.conn.roomForPart():
		// The record's tag is in a later segment, so nothing here could reveal wrong keys.
		return o.beginPart(w, p, had)
	}

	// The record stays encrypted. Its ciphertext is collected, so that its tag can prove the keys for later records.
	o.gather = !w.passThrough && o.keys.any()
	o.part.inner = append(o.part.inner[:0], o.head[:had]...)
	return o.plain(w, p, true)
}

// cut processes the end of a segment that holds only part of a record header.
func (o *Opener) cut(w *writer, p []byte) int {
	o.have += len(p)
	if o.opened && o.have == len(p) {
		w.item(itemHead)
		o.peer.head = o.have
	} else {
		w.plain(len(p), true)
	}
	w.bytes(p, Piece{Type: o.head[0], Plain: true, Start: o.have == len(p)})
	return len(p)
}

// plain passes the next bytes of the current record through unchanged, and returns their number.
func (o *Opener) plain(w *writer, p []byte, start bool) int {
	n := min(o.rest, len(p))
	o.rest -= n
	w.plain(n, n == len(p))
	w.bytes(p[:n], Piece{Type: o.kind, Plain: true, Protected: o.protected(o.kind), Start: start})
	o.gather = o.gather && !w.passThrough
	if o.gather {
		o.part.inner = append(o.part.inner, p[:n]...)
	}
	if o.rest > 0 {
		return n
	}
	switch {
	case o.gather && o.tryKeys():
		o.Missed = true
		o.conn.countEncrypted(1)
	case o.protected(o.kind):
		// The record has used up a sequence number, and the transcript now lacks its content.
		o.Missed = true
		o.messages.stop()
		o.keys.pass()
		o.conn.countEncrypted(1)
	case o.kind == changeCipherSpec && !o.conn.suite.TLS13():
		// In TLS 1.3, this record serves only middleboxes and changes no keys (RFC 8446 appendix D.4).
		o.changed = true
		o.keys.change(o)
	}
	return n
}

// tryKeys tests the keys on a record that spanned segments and was passed through, because the keys could not be
// checked without its tag. If they fit, later records are decrypted from their first segment.
func (o *Opener) tryKeys() bool {
	o.gather = false
	inner, ok := o.keys.open(o, o.part.inner)
	if !ok {
		o.keys.miss()
		return false
	}
	kind := o.kind
	if o.keys.current.suite.TLS13 {
		kind, inner = recordcipher.Content(inner)
	}
	o.keys.number++
	if kind == handshake {
		o.keys.handshake(o, inner)
	}
	return true
}

// resync searches p for a record that the keys decrypt, in order to recover the record boundaries.
func (o *Opener) resync(w *writer, seq seqnum.Value, p []byte) int {
	if trials := maxTrials; !w.passThrough && o.keys.any() {
		for i := 0; i+HeadLen+shortTagLen <= len(p) && trials > 0; i++ {
			kind, size, ok := parseHead(p[i:])
			// Other bytes can look like a header, so only a tag proves a boundary. That needs a whole encrypted record,
			// which always has the version 3.3.
			if !ok || !o.protected(kind) || p[i+2] != 3 || i+HeadLen+size > len(p) {
				continue
			}
			trials--
			o.kind = kind
			o.have = 0
			o.rest = HeadLen + size
			record := p[i : i+o.rest]
			if _, ok := o.keys.open(o, record); !ok {
				o.keys.miss()
				continue
			}
			if i > 0 {
				w.plain(i, false)
				w.bytes(p[:i], Piece{Plain: true})
			}
			o.lost = false
			return i + o.record(w, seq.Add(seqnum.Size(i)), p[i:], 0)
		}
	}
	o.rest = 0
	o.Missed = true
	w.plain(len(p), true)
	w.bytes(p, Piece{Plain: true})
	return len(p)
}

// retransmission decrypts a retransmitted segment. This succeeds only if the segment consists of complete records,
// and the first one's sequence number is still known.
func (o *Opener) retransmission(w *writer, seq seqnum.Value, p []byte) {
	number, ok := o.ring.find(seq)
	k := o.keys.current
	if !ok || k == nil || o.peer.keys != k {
		return
	}
	// With flagOnce, the peer's Sealer returns to its position after this segment. The model of it must do so too.
	had := o.peer.position
	w.item(itemNumber | flagOnce)
	w.number(number, 0)
	for o.peer.number = number; len(p) > 0; o.peer.number++ {
		n := 0
		if len(p) > HeadLen {
			n = HeadLen + int(binary.BigEndian.Uint16(p[3:]))
		}
		inner := []byte(nil)
		ok := n > 0 && n <= len(p)
		if ok {
			inner, ok = o.scratch.open(k, p[:n], o.peer.number)
		}
		if !ok {
			// The whole segment travels unchanged, including the records that have already been decrypted.
			o.peer.position = had
			w.passThrough = true
			return
		}
		o.write(w, p[:n], inner, n == len(p), 0)
		p = p[n:]
	}
	o.opened = true
	o.Again = true
	o.peer.position = had
}
