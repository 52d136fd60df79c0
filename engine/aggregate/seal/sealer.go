package seal

import (
	"encoding/binary"
	"errors"
	"slices"

	"sheaf/internal/base/recordcipher"
)

// ErrOpened means that a decrypted payload from the peer is malformed, or needs keys that the peer never sent.
var ErrOpened = errors.New("seal: malformed decrypted payload")

// A position locates a direction within its stream of records. The Opener and the peer's Sealer must agree on it.
type position struct {
	number uint64 // the sequence number of the current or next record
	offset uint64 // the explicit nonce minus the sequence number
	head   int    // bytes of the record's header that earlier segments passed through
	inside bool   // whether a record that spans segments is in progress
}

// A receivedKey is key material from the peer. The keys are derived only when the peer selects it.
type receivedKey struct {
	suite    Suite
	material []byte // owned
	stage    stage
}

// A Sealer re-encrypts the records of one direction of a connection. It must receive the decrypted payloads in the
// order in which the peer's Opener produced them. The zero value has no keys.
type Sealer struct {
	position
	received []receivedKey // in order of arrival; the peer selects one by its index
	keys     *Keys         // the keys in use, or nil
	stage    stage         // the stage of keys
	part     part
	once     bool // whether the current payload is a retransmission

	messages transcript // the hash of the handshake, from which an omitted Finished is computed
	client   []byte     // an owned copy of the ClientHello that the peer marked, or nil
	scratch  *scratch   // shared by all connections of the Table
}

// Clear erases all state of the connection.
func (s *Sealer) Clear() {
	s.dropKeys()
	*s = Sealer{scratch: s.scratch}
}

// dropKeys erases the keys and any buffered plaintext.
func (s *Sealer) dropKeys() {
	for i := range s.received {
		clear(s.received[i].material)
	}
	s.keys.Clear()
	p := s.part.inner[:cap(s.part.inner)]
	clear(p)
	s.position = position{}
	s.received = nil
	s.keys = nil
	s.stage = 0
	s.part = part{}
}

// Seal re-encrypts a decrypted payload and appends the segment's original payload to dst. An error matches
// ErrOpened, and the Sealer must not be used after one.
func (s *Sealer) Seal(dst, opened []byte) ([]byte, error) {
	r := reader{b: opened}
	from := len(dst)
	s.scratch.data = s.scratch.data[:0]
	marked := false
	changes := 0
	var before position

	// Each item begins with a marker, which has its kind and its flags.
	for len(r.b) > 0 {
		m := r.byte()
		switch kind := m & itemKind; {
		case kind == itemNumber:
			// A retransmission visits earlier records. The Sealer returns to its position after this payload.
			if m&flagOnce != 0 && !s.once {
				before = s.position
				s.once = true
			}
			r.check(m&^(itemKind|flagOnce) == 0)
			s.seek(&r)
		case kind >= changeCipherSpec && kind <= heartbeat:
			dst = s.whole(dst, &r, m)
		case kind == itemPlain:
			dst = append(dst, r.rest(m)...)
		case kind == itemHead && m == itemHead:
			// The segment ends inside a record header. The next record must leave out the bytes that pass here.
			s.head = len(r.b)
			r.bad = s.head >= HeadLen || s.inside
			dst = append(dst, r.b...)
			r.b = nil
		case kind == itemBegin:
			dst = s.begin(dst, &r, m)
		case kind == itemMore:
			dst = s.more(dst, &r, m)
		case kind == itemStage && m == itemStage:
			changes++
			s.take(&r)
		case kind == itemUpdate && m == itemUpdate:
			changes++
			s.update(&r)
		case m == itemNamed, m == itemFinished:
			dst = s.text(dst, &r)
		case m == itemClient:
			// The ClientHello can be stored only when the whole payload has been rebuilt.
			marked = true
		case m == itemServer:
			dst = s.answer(dst, &r)
		default:
			r.bad = true
		}
		// The limits are checked after every item, because a few bytes can ask for much output or for new keys.
		if r.bad || len(dst)-from > maxPayload || changes > maxChanges {
			return nil, ErrOpened
		}
	}

	// The next payload continues where the stream was before the retransmission.
	if s.once {
		s.position = before
		s.once = false
	}
	// The peer must not mark anything but a ClientHello, or fill the payload with items that produce nothing.
	if (marked && !s.mark(dst[from:])) || len(opened) > 2*(len(dst)-from)+maxIdleItems {
		return nil, ErrOpened
	}
	return dst, nil
}

// readName reads the hash by which the peer refers to a cached ticket or handshake message.
func readName(r *reader) (name textName) {
	copy(name[:], r.bytes(len(name)))
	return name
}

// text appends the ticket or predicted Finished record that the peer refers to by hash.
func (s *Sealer) text(dst []byte, r *reader) []byte {
	t := s.scratch.texts.sent[readName(r)]
	if t == nil {
		r.bad = true
		return dst
	}
	return append(dst, t.bytes...)
}

// learn records any session tickets in a re-encrypted record, so that this end can refer to them later.
func (s *Sealer) learn(kind byte, content []byte) {
	if kind == handshake && s.stage == stageTraffic && s.keys.suite.TLS13 {
		ticketsIn(content, s.scratch.texts.receive)
	}
}

// An Extent locates application data in a decrypted payload.
type Extent struct {
	Len   int
	After int // After is the number of bytes that follow it in the payload.
}

// noteData records where a record's content is, if it is application data that has not been seen before.
func (s *Sealer) noteData(kind byte, length, after int) {
	if kind == applicationData && length > 0 && !s.once {
		s.scratch.data = append(s.scratch.data, Extent{length, after})
	}
}

// maxPayload bounds the bytes produced from one decrypted payload. No IP packet is longer (RFC 791 section 3.1),
// and without a bound, two bytes of padding length could expand to 16 kB in every record.
const maxPayload = 1<<16 - 1

// maxIdleItems is how far a decrypted payload may exceed twice the length of the original. Items that produce no
// output would otherwise use CPU time that no packet is charged for.
const maxIdleItems = 64

// seek reads the next record's sequence number, and how much of its header was in earlier segments.
func (s *Sealer) seek(r *reader) {
	s.number = r.uvarint()
	s.head = int(r.byte())
	s.inside = false
	r.check(s.head < HeadLen)
}

// take reads the index of a received key, and switches to it.
func (s *Sealer) take(r *reader) {
	i := int(r.byte())
	if i >= len(s.received) {
		r.bad = true
		return
	}
	keys, err := NewKeys(s.received[i].suite, s.received[i].material)
	r.check(err == nil)
	s.keys.Clear()
	s.keys = keys
	s.stage = s.received[i].stage
	s.number = 0
	s.offset = 0
	s.inside = false
}

// update switches to the keys that follow a KeyUpdate.
func (s *Sealer) update(r *reader) {
	if s.keys == nil {
		r.bad = true
		return
	}
	next, err := s.keys.Next()
	if err != nil {
		r.bad = true
		return
	}
	s.keys.Clear()
	s.keys = next
	s.number = 0
}

// whole re-encrypts a record that is complete in this segment, apart perhaps from the start of its header.
func (s *Sealer) whole(dst []byte, r *reader, m byte) []byte {
	if s.keys == nil || s.inside {
		r.bad = true
		return dst
	}
	// flagVerify shares its bit with flagNonce, which TLS 1.3 does not need.
	verify := s.keys.suite.TLS13 && m&(itemKind|flagVerify) == handshake|flagVerify
	if verify {
		m &^= flagVerify
	}
	padding := 0
	sized := -1
	if m&flagSized != 0 {
		sized = r.uint16()
	}
	if m&flagPadded != 0 {
		padding = r.uint16()
		r.check(s.keys.suite.TLS13)
	}
	nonce := s.explicit(r, m)
	content := r.b
	if sized >= 0 {
		content = r.bytes(sized)
	} else {
		r.b = nil
	}
	kind := m & itemKind
	content = s.follow(r, kind, content, verify)
	// Both ends must count the tickets alike, and the Opener does not count those of a retransmission.
	if !s.once {
		s.learn(kind, content)
		s.noteData(kind, len(content), len(r.b))
	}
	inner := content
	if s.keys.suite.TLS13 {
		s.scratch.inner = appendInner(s.scratch.inner[:0], content, kind, padding)
		inner = s.scratch.inner
		kind = applicationData
	}
	r.check(len(inner) <= maxInner)
	if r.bad {
		return dst
	}
	from := len(dst)
	dst = s.keys.Seal(dst, recordHead(kind), &nonce, inner, s.number)
	dst = s.drop(dst, from)
	s.number++
	return dst
}

// appendInner appends a TLS 1.3 inner plaintext: content, type and padding (RFC 8446 section 5.2).
func appendInner(dst, content []byte, kind byte, padding int) []byte {
	dst = append(dst, content...)
	dst = append(dst, kind)
	n := len(dst)
	dst = slices.Grow(dst, padding)[:n+padding]
	clear(dst[n:])
	return dst
}

// drop removes the header bytes that earlier segments carried from the record that starts at dst[from].
func (s *Sealer) drop(dst []byte, from int) []byte {
	n := copy(dst[from:], dst[from+s.head:])
	s.head = 0
	return dst[:from+n]
}

// explicit returns the next record's explicit nonce. Most implementations use a counter, so the item includes the
// nonce only if it differs from that prediction.
func (s *Sealer) explicit(r *reader, m byte) (nonce [explicitLen]byte) {
	if s.keys == nil || s.keys.NonceLen() == 0 {
		r.check(m&flagNonce == 0)
		return nonce
	}
	if m&flagNonce != 0 {
		copy(nonce[:], r.bytes(explicitLen))
		s.offset = binary.BigEndian.Uint64(nonce[:]) - s.number
	} else {
		binary.BigEndian.PutUint64(nonce[:], s.number+s.offset)
	}
	return nonce
}

// begin re-encrypts the start of a record that continues in the next segment.
func (s *Sealer) begin(dst []byte, r *reader, m byte) []byte {
	kind := r.byte()
	n := r.uint16()
	nonce := s.explicit(r, m)
	r.check(s.keys != nil && !s.inside && n <= maxInner)
	if r.bad {
		return dst
	}
	s.part.begin(recordHead(kind), nonce, n)
	if old := s.part.inner; cap(old) < n {
		clear(old[:cap(old)])
		s.part.inner = slices.Grow([]byte(nil), n)
	}
	s.messages.stop()
	s.inside = true
	from := len(dst)
	dst = append(dst, s.part.head[:]...)
	dst = binary.BigEndian.AppendUint16(dst, uint16(s.keys.Overhead()-HeadLen+n))
	dst = append(dst, nonce[:s.keys.NonceLen()]...)
	return s.piece(s.drop(dst, from), r, m)
}

// more re-encrypts the next bytes of a record that started in an earlier segment.
func (s *Sealer) more(dst []byte, r *reader, m byte) []byte {
	r.check(s.inside && m&flagNonce == 0)
	if r.bad {
		return dst
	}
	return s.piece(dst, r, m)
}

// piece re-encrypts the next bytes of a record that spans segments, followed by whatever part of the tag is in
// this segment.
func (s *Sealer) piece(dst []byte, r *reader, m byte) []byte {
	p := &s.part
	tagged := s.keys.TagLen()
	if m&flagCut != 0 {
		tagged = int(r.byte())
	}
	var wrong []byte
	r.check(tagged >= p.tagged && tagged <= s.keys.TagLen())
	if !r.bad && m&flagWrong != 0 {
		wrong = r.bytes(tagged - p.tagged)
	}
	if r.bad {
		return dst
	}
	b := r.bytes(min(p.length-len(p.inner), len(r.b)))
	at := len(p.inner)
	p.inner = append(p.inner, b...)
	dst = append(dst, b...)
	s.keys.XOR(dst[len(dst)-len(b):], b, s.number, &p.nonce, at)
	p.finish(s.keys, s.number, at, s.scratch)
	kind := p.head[0]
	data := len(b)
	switch tls13 := s.keys.suite.TLS13; {
	case tls13 && len(p.inner) == p.length:
		var all []byte
		kind, all = recordcipher.Content(p.inner)
		data = max(len(all)-at, 0)
	case tls13 && s.stage != stageTraffic: // The type is at the record's end, so the stage has to tell.
		kind = handshake
	}
	s.noteData(kind, data, len(r.b)+len(b)-data)
	if len(p.inner) < p.length {
		r.check(m&(flagCut|flagWrong) == 0)
		return dst
	}
	if wrong != nil {
		dst = append(dst, wrong...)
	} else {
		dst = append(dst, p.tag[p.tagged:tagged]...)
	}
	p.wrong = p.wrong || wrong != nil
	p.tagged = tagged
	if tagged == s.keys.TagLen() {
		if s.keys.suite.TLS13 && !p.wrong {
			s.learn(recordcipher.Content(p.inner))
		}
		s.inside = false
		s.number++
	}
	return dst
}

// A reader parses input from the peer. After any error it sets bad, and callers check that once.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) check(ok bool) { r.bad = r.bad || !ok }

// bytes returns the next n bytes, borrowed.
func (r *reader) bytes(n int) []byte {
	if r.bad || n < 0 || n > len(r.b) {
		r.bad = true
		return nil
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) byte() byte {
	if b := r.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint16() int {
	if b := r.bytes(2); b != nil {
		return int(binary.BigEndian.Uint16(b))
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad = true
		return 0
	}
	r.b = r.b[n:]
	return v
}

// rest returns the bytes of an itemPlain whose marker is m.
func (r *reader) rest(m byte) []byte {
	n := len(r.b)
	if m&flagSized != 0 {
		n = r.uint16()
	}
	r.check(m&^(flagSized|itemKind) == 0)
	return r.bytes(n)
}
