package mix

import "math/bits"

// A source is a position in the window of earlier messages whose byte predicts the next one.
type source struct {
	at   uint32
	hits uint32 // hits has a bit for each recent prediction, the newest lowest. A 1 means correct.
}

const (
	fromTopic = iota // The same field in the topic's previous message.
	fromField        // The newest field of the same name or offset, in any topic.
	fromMatch        // What followed the newest bytes when they last occurred.
	numSources
)

func (s *source) advance(hit bool) {
	s.at++
	s.hits = s.hits<<1 | bit(hit)
}

// run returns how many predictions in a row were correct, up to 32.
func (s *source) run() uint32 { return uint32(bits.TrailingZeros32(^s.hits)) }

// A mode is the kind of bytes that a cursor is in.
type mode uint8

const (
	inText mode = iota
	inBinary
	inHeader
	numModes
)

// A cursor follows the structure of a message without a schema. It identifies the current
// field, and keeps the sources aligned with it.
type cursor struct {
	sources  [numSources]source
	recent   uint64 // recent holds the last eight bytes, the newest lowest.
	mode     mode
	relation relation
	topic    uint32
	elapsed  int32

	length       uint32 // length is that of the message's first segment.
	growth       int32  // growth is how much longer the message is than its base, the topic's previous message.
	end, baseEnd uint32 // These are the window positions at which the message and its base end.

	name, path uint32 // These are hashes of the last field name and of the last two.
	ordinal    uint32 // ordinal counts the delimiters since the name.
	field      uint32 // field is a hash of the path and the ordinal.

	// A token is the text between two delimiters. A binary payload is a single token.
	token    uint32 // token is a hash of its bytes so far.
	offset   uint32
	classes  class              // classes is the union of the classes of its bytes.
	diverged bool               // diverged reports whether it differs from the topic's previous value.
	starts   [numSources]uint32 // starts holds the sources' positions at the start of the token.
	tokenKey uint32             // tokenKey selects the gate that counts how often each source predicted it.
	previous uint32             // previous is a hash of the last token that diverged.

	carry  int8 // carry is what the last binary byte would carry into a little-endian neighbour.
	number number
}

// A class is a set of kinds of bytes.
type class uint8

const (
	digit     class = 1 << iota
	letter          // Bytes outside ASCII count as letters.
	delimiter       // A delimiter always ends a token.
	separator       // A separator ends a token unless it seems to be part of encoded data.
)

var classOf = func() (t [256]class) {
	for b := range t {
		switch {
		case '0' <= b && b <= '9':
			t[b] = digit
		case ('a' <= b|32 && b|32 <= 'z') || b >= 0x80:
			t[b] = letter
		}
	}
	for _, b := range ", \t\n" {
		t[b] = delimiter
	}
	for _, b := range ":=/;|>&" {
		t[b] = separator
	}
	return t
}()

func (c *cursor) beginHeader(base, next *Topic, elapsed int32) {
	*c = cursor{
		mode: inHeader, relation: base.relation, topic: base.id, elapsed: elapsed,
		length: next.length, growth: int32(next.length - base.length),
		end: next.start + next.header, baseEnd: base.start + base.header,
		name: 1, path: 1, field: 1,
	}
	for i := range c.sources {
		c.sources[i].at = base.start
	}
	c.beginToken()
}

func (c *cursor) beginPayload(w *window, base, next, last *Topic) {
	c.mode = inText
	c.name = 0
	c.path = 0
	c.ordinal = 0
	c.field = 0
	c.previous = 0
	c.end = next.start + next.length
	c.baseEnd = base.start + base.length
	c.sources[fromTopic] = source{at: base.start + base.header, hits: 0xff}
	c.sources[fromField] = source{at: last.start + last.header}
	c.number = number{}
	c.recent = 0
	if next.format != Text {
		c.mode = inBinary
		c.field = hash(next.length-next.header, 2)
		// A message of the same length probably has the same layout.
		if at, ok := w.mark(hash(c.field, c.topic)); ok && c.growth != 0 {
			c.sources[fromField].at = at
		}
	}
	c.beginToken()
}

func (c *cursor) beginToken() {
	c.token = 0
	c.offset = 0
	c.classes = 0
	c.diverged = false
}

// slack returns how many more bytes remain in this message than in the topic's previous one.
func (c *cursor) slack(w *window) int32 {
	return int32(c.end - w.end - (c.baseEnd - c.sources[fromTopic].at))
}

const (
	// A match is looked up by this many bytes.
	textMatch   = 6
	binaryMatch = 3
	// A match of trustedMatch bytes is not replaced.
	trustedMatch = 16
)

// matchKey returns the key under which a match of the recent bytes is looked up.
func (c *cursor) matchKey(recent uint64) uint32 {
	context := recent << (64 - 8*textMatch)
	if c.mode == inBinary {
		context = recent << (64 - 8*binaryMatch)
	}
	return hash(uint32(context>>32), uint32(context))
}

// followMatch moves the match source to the last occurrence of the newest bytes, if that is a
// longer match than the current one.
func (c *cursor) followMatch(w *window) {
	at, ok := w.mark(c.matchKey(c.recent))
	if s := &c.sources[fromMatch]; ok && s.run() < trustedMatch && at != s.at {
		if n := w.matchLength(at, 24); n > s.run()+uint32(bits.OnesCount32(s.hits))/4 {
			*s = source{at: at, hits: 1<<n - 1}
		}
	}
}

// advanceBinary moves past the byte b, where the topic's previous message had old.
func (c *cursor) advanceBinary(w *window, b, old byte) {
	c.offset++
	c.carry = int8((int32(old) + int32(int8(b-old))) >> 8)
	s := &c.sources[fromTopic]
	if s.hits&3 == 3 || (c.growth == 0 && c.slack(w) == 0 && s.hits&0x1f != 0) {
		return
	}
	// A field may have changed its length. The rest is then aligned with the end of the base,
	// unless other fields have changed theirs too.
	slack := c.slack(w)
	if at := s.at - uint32(slack); slack != 0 && s.hits&3 == 0 && w.at(at-1) == b {
		s.at = at
		s.hits = s.hits | 1
		return
	}
	for _, shift := range [...]int32{-slack, 1, -1, 2, -2, 3, -3, 4, -4} {
		if at := s.at + uint32(shift); w.matchLength(at, binaryMatch) == binaryMatch {
			s.at = at
			s.hits = s.hits | 3
			return
		}
	}
}

// advanceText moves past the text byte b, where the topic's previous message had old.
func (m *Model) advanceText(c *cursor, b, old byte) {
	w := &m.window
	kind := classOf[b]
	if kind >= delimiter && c.endsToken(b, old) {
		m.learnToken(c)
		c.endToken(w, b, old)
		return
	}
	c.token = extendToken(c.token, b)
	c.offset++
	c.classes = c.classes | kind
	if b == old {
		return
	}
	c.diverged = true
	if c.classes&letter != 0 || (c.mode == inHeader && c.ordinal == 0) {
		return
	}
	// Numbers stay aligned when their sign or their number of digits changes.
	switch s := &c.sources[fromTopic]; {
	case old == '-' && kind == digit:
		s.at++
	case b == '-' || (kind == digit && classOf[old] != digit):
		s.at--
	case kind != digit && classOf[old] == digit:
		s.at = w.after(b, s.at, 4, s.at)
	}
}

// endsToken reports whether a delimiter or separator b ends the token.
func (c *cursor) endsToken(b, old byte) bool {
	if c.mode == inHeader {
		return !c.inLengthPrefix() || b == old
	}
	return classOf[b] == delimiter ||
		byte(c.recent>>8) == '"' ||
		(!c.diverged && b == old) ||
		c.classes&(digit|letter) != digit|letter
}

// inLengthPrefix reports whether the cursor is at the start of a header, where binary protocols
// have their length fields.
func (c *cursor) inLengthPrefix() bool { return c.mode == inHeader && c.ordinal == 0 && c.offset < 5 }

// isName reports whether the token that b ends is the name of a field. The date and hour of a
// timestamp are not.
func (c *cursor) isName(b byte) bool {
	mayBeTime := c.classes&digit != 0 && byte(c.recent>>8) != '"'
	endsName := b == '=' || b == '>' || (b == ':' && !mayBeTime)
	return c.classes&letter != 0 && endsName
}

// endToken starts the next field and finds its previous values.
func (c *cursor) endToken(w *window, b, old byte) {
	named := c.isName(b)
	c.ordinal++
	if named {
		c.path = hash(c.name, c.token)
		c.name = c.token
		c.ordinal = 0
	} else if c.diverged {
		c.previous = c.token
	}
	c.field = hash(c.path, c.ordinal)
	topic := &c.sources[fromTopic]
	// The topic's previous message has no delimiter here, so its token had another length. The source moves behind that
	// token, to line up with the next field.
	if b != old {
		topic.at = w.after(b, c.starts[fromTopic], 48, topic.at)
	}
	at, found := w.mark(hash(c.name, c.ordinal))
	if found {
		c.sources[fromField].at = at
	}
	if named {
		if own, ok := w.mark(hash(c.field, c.topic)); ok {
			at = own
			found = true
		}
		// The previous message may have had another field here, so the source moves to the last value of this one.
		if found && (c.diverged || b != old) {
			topic.at = at
		}
	}
	c.beginToken()
}
