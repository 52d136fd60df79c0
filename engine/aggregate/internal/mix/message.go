package mix

import (
	"bytes"
	"errors"
	"slices"
	"unicode/utf8"

	"sheaf/engine/aggregate/model"
)

// A Topic is what the model remembers about a series of comparable messages. The caller
// stores it. The zero value is a topic without messages.
type Topic struct {
	id             uint32
	start          uint32 // start is the position of the newest message in the window.
	header, length uint32
	format         Format
	relation       relation
	inWindow       bool
}

// A relation says how the message that serves as the prediction is related to the one being coded.
type relation uint8

const (
	otherSender relation = iota
	sameSender
	sameTopic
)

// Fork returns a new topic whose first message is predicted from the newest one of t.
func (t Topic) Fork(isSameSender bool) Topic {
	t.id = 0
	t.relation = relation(bit(isSameSender))
	return t
}

// Bypass records that the topic's newest message was not coded by the model.
func (t *Topic) Bypass() { t.inWindow = false }

// A Format says how the payload of a message is coded.
type Format uint8

const (
	// Text has fields that are found by their names and delimiters.
	Text Format = iota
	// Binary has fields that are found by their offsets.
	Binary
	// Raw payloads bypass the model and are sent as literal bytes. Only the header is modelled.
	Raw
	// Resume+k continues the k-th newest message that was suspended.
	Resume
)

// MaxSuspended is how many messages can wait for their next segment.
const MaxSuspended = 8

// Detect returns Text or Binary, whichever suits a payload.
func Detect(payload []byte) Format {
	sample := payload[:min(len(payload), 128)]
	odd := 0
	for i := 0; i < len(sample); {
		r, n := utf8.DecodeRune(payload[i:])
		odd += int(bit((r < ' ' && r != '\t' && r != '\n' && r != '\r') || r == utf8.RuneError))
		i += n
	}
	if odd > len(sample)/32 {
		return Binary
	}
	return Text
}

// A Message is a message, or the part of one that a segment holds. Its slices are borrowed
// for the call of Code.
type Message struct {
	// The writer and the reader must pass the same values in these fields.

	Topic   *Topic
	Base    []byte // Base is the topic's newest message.
	Elapsed int32  // Elapsed is the age of Base in milliseconds.
	Limit   int    // Limit is the greatest valid length.
	Suspend bool   // Suspend keeps the state at the end, so that the message can be resumed.

	// Only the writer sets these fields.

	Bytes  []byte
	Header int // Header is the number of bytes before the payload. It is 0 with Resume.
	Format Format
	Target int // Target is the size that the tables should have. A Sizer chooses it.

	// HeaderCost is set by Code to the bits that the header took.
	HeaderCost float64
}

// ErrMessage means that a message's format or length is invalid.
var ErrMessage = errors.New("invalid format or length of a modelled body")

// copiedPerWork is how many bytes can be copied in the time that the arithmetic coder takes for one bit.
const copiedPerWork = 64

// Code writes or reads a message and returns its bytes. A reader overwrites buf with them,
// or allocates if buf is too small.
func (m *Model) Code(c *model.Coder, buf []byte, msg *Message) ([]byte, error) {
	m.resize(c, msg.Target)
	base := msg.Topic
	if base.id == 0 {
		m.topics++
		base.id = hash(m.topics, 0)
	}
	// The caller's base is authoritative. If its length differs, it is not the message that the topic remembers.
	if n := uint32(len(msg.Base)); n != base.length {
		base.length = n
		base.header = min(base.header, n)
		base.inWindow = false
	}
	next, err := m.codeShape(c, msg)
	if err != nil {
		return nil, err
	}

	// Predictions are read from the window. The base is appended to it if it bypassed the model, if its raw payload was
	// left out and is now needed, or if it is so old that this message could overwrite it.
	if !base.inWindow || (base.format == Raw && next.format != Raw) ||
		m.window.end-base.start > uint32(len(m.window.bytes)/2) {
		base.start = m.window.end
		m.window.append(msg.Base)
		c.Work += len(msg.Base) / copiedPerWork
	}
	next.start = m.window.end
	b := msg.Bytes
	if c.Reading() {
		b = slices.Grow(buf[:0], int(next.length))[:next.length]
	}

	// A resumed message has no header, and continues with the state in which its previous segment ended.
	var cur cursor
	if next.format >= Resume {
		cur = m.suspended[(m.suspensions-1-uint32(next.format-Resume))%MaxSuspended]
		cur.end = m.window.end + next.length
	} else {
		cur.beginHeader(base, &next, msg.Elapsed)
		before := c.Cost()
		m.codeHeader(c, &cur, b[:next.header], msg.Base[:base.header])
		msg.HeaderCost = c.Cost() - before
		cur.beginPayload(&m.window, base, &next, &m.last)
		m.last = next
	}

	// The cursor chooses between binary and text, because the format Resume does not say which it continues.
	switch payload := b[next.header:]; {
	case next.format == Raw:
		err = codeRaw(c, payload)
	case cur.mode == inBinary:
		err = m.codeBinary(c, &cur, payload)
	default:
		m.codeText(c, &cur, payload)
	}
	if err != nil {
		return nil, err
	}

	// The suspended states form a ring, in which the newest replaces the oldest.
	if msg.Suspend {
		m.suspended[m.suspensions%MaxSuspended] = cur
		m.suspensions++
	}
	*base = next
	return b, nil
}

// codeHeader codes a message's header. It usually equals the previous one, base, except for a leading length
// field.
func (m *Model) codeHeader(c *model.Coder, cur *cursor, header, base []byte) {
	changed := len(header)
	if cur.relation == sameTopic && len(header) == len(base) && changed > 0 {
		for i, n := range [...]int{0, min(changed, 3)} {
			if c.Bool(&m.sameHeader[i][bit(cur.growth == 0)], bytes.Equal(header[n:], base[n:])) {
				changed = n
				break
			}
		}
	}
	m.codeText(c, cur, header[:changed])
	if c.Reading() && changed < len(header) {
		copy(header[changed:], base[changed:])
	}
	m.window.append(header[changed:])
}

// codeShape codes a message's format and lengths, and returns the topic's state after the message.
func (m *Model) codeShape(c *model.Coder, msg *Message) (Topic, error) {
	base := msg.Topic
	kind := uint32(base.relation) | uint32(base.format)<<2
	format := uint32(base.format)
	header := base.header
	if !c.Bool(&m.sameShape[base.relation], msg.Format == base.format && uint32(msg.Header) == header) {
		contexts := Contexts{0, kind, base.id, hash(kind, header), uint32(m.last.format), m.last.length}
		format = m.Number(c, forFormat, &contexts, format, uint32(msg.Format))
		contexts[0] = format
		header = m.Number(c, forHeader, &contexts, header, uint32(msg.Header))
	}
	was := base.length - base.header
	contexts := Contexts{
		kind, base.id, hash(base.id, was), hash(kind, was), hash(header, format), hash(base.id, m.last.length),
	}
	length := header + m.Number(c, forLength, &contexts, was, uint32(len(msg.Bytes)-msg.Header))
	if format >= uint32(Resume)+MaxSuspended || (format >= uint32(Resume) && header != 0) || int(length) > msg.Limit {
		return Topic{}, ErrMessage
	}
	return Topic{
		id: base.id, header: header, length: length,
		format: Format(format), relation: sameTopic, inWindow: true,
	}, nil
}
