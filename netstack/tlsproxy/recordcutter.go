package tlsproxy

import (
	"iter"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/mqttpacket"
)

// safeRecordSize is the record content that every client can hold. It is the least that RFC 6066 section 4
// can negotiate.
const safeRecordSize = 512

// maxLengthBytes is the size of the longest length of an MQTT packet. Each byte has seven bits of it.
const maxLengthBytes = 4

// An mqttField is the part of an MQTT packet that the next byte belongs to. [carryover.Cutter] stores its values.
type mqttField uint8

const (
	fieldFirstType mqttField = iota
	fieldType
	fieldLength
	fieldBody
	notMQTT
)

// A RecordCutter divides a broker's bytes into records where the broker's own records are not known.
// A small device holds a whole record before it decrypts it, and rarely announces the size of its buffer. Some
// clients also read only one message for each record. Both work because their broker writes each message by itself.
//
// It follows one connection from the server's first byte. The zero value is ready for that.
type RecordCutter struct {
	next mqttField
	// remaining is the packet's length so far, and then what is left of its body.
	remaining, lengthBytes int
}

// Records yields the contents of the records for the server's next bytes. Each has at most limit and safeRecordSize
// bytes, and none continues past the end of an MQTT packet. They are borrowed from b.
func (c *RecordCutter) Records(b []byte, limit int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(b) > 0 {
			n := c.cut(b, limit)
			if !yield(b[:n]) {
				return
			}
			b = b[n:]
		}
	}
}

// cut returns the size of the next record's content. If c is nil, that is as large as the limit allows.
func (c *RecordCutter) cut(b []byte, limit int) int {
	if c == nil {
		return min(len(b), limit)
	}
	return c.scan(b[:min(len(b), limit, safeRecordSize)])
}

// Save returns the cutter's position, or nil if c is nil.
func (c *RecordCutter) Save() *carryover.Cutter {
	if c == nil {
		return nil
	}
	return &carryover.Cutter{Next: uint8(c.next), Remaining: c.remaining, LengthBytes: c.lengthBytes}
}

// restore moves to a saved position, and reports whether that is valid.
func (c *RecordCutter) restore(saved *carryover.Cutter) bool {
	c.next = mqttField(saved.Next)
	c.remaining = saved.Remaining
	c.lengthBytes = saved.LengthBytes
	return c.next <= notMQTT && uint(c.lengthBytes) <= maxLengthBytes && uint(c.remaining) < 1<<(7*maxLengthBytes) &&
		(c.next != fieldBody || c.remaining > 0)
}

// scan returns the length of b up to the end of the current packet.
func (c *RecordCutter) scan(b []byte) (n int) {
	for n < len(b) {
		switch c.next {
		case notMQTT:
			return len(b)
		case fieldBody:
			taken := min(c.remaining, len(b)-n)
			c.remaining -= taken
			n += taken
		default:
			c.readHeader(b[n])
			n++
		}
		if c.next == fieldBody && c.remaining == 0 {
			c.next = fieldType
			break
		}
	}
	return n
}

// readHeader takes one byte of a fixed header (MQTT 5.0 sections 2.1.1 and 1.5.5).
func (c *RecordCutter) readHeader(b byte) {
	const continues = 0x80
	const (
		connack = byte(mqttpacket.CONNACK) << 4
		auth    = byte(mqttpacket.AUTH) << 4
	)
	switch {
	case c.next == fieldFirstType && b != connack && b != auth,
		c.next == fieldLength && c.lengthBytes == maxLengthBytes:
		c.next = notMQTT
	case c.next != fieldLength:
		c.next = fieldLength
		c.lengthBytes = 0
	default:
		c.remaining |= int(b&^continues) << (7 * c.lengthBytes)
		c.lengthBytes++
		if b&continues == 0 {
			c.next = fieldBody
		}
	}
}
