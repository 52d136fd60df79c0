// Package tlsrecord keeps the buffers for TLS records small, in the devices and in a gateway.
//
// A [Cutter] divides a broker's bytes into records where the broker's own records are not known.
// A small device holds a whole record before it decrypts it, and rarely announces the size of its buffer. Some
// clients also read only one message for each record. Both work because their broker writes each message by itself.

package tlsproxy

import (
	"iter"

	"sheaf/internal/base/mqttpacket"
)

// SafeSize is the record content that every client can hold. It is the least that RFC 6066 section 4 can negotiate.
const SafeSize = 512

// A field is the part of an MQTT packet that the next byte belongs to.
type field uint8

const (
	firstType field = iota
	packetType
	length
	body
	notMQTT
)

// A Cutter follows one connection from the server's first byte. The zero value is ready for that.
type Cutter struct {
	next field
	// remaining is the packet's length so far, and then what is left of its body.
	remaining, lengthBytes int
}

// Records yields the contents of the records for the server's next bytes. Each has at most limit and [SafeSize]
// bytes, and none continues past the end of an MQTT packet. They are borrowed from b.
func (c *Cutter) Records(b []byte, limit int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(b) > 0 {
			n := c.scan(b[:min(len(b), limit, SafeSize)])
			if !yield(b[:n]) {
				return
			}
			b = b[n:]
		}
	}
}

// scan returns the length of b up to the end of the current packet.
func (c *Cutter) scan(b []byte) (n int) {
	for n < len(b) {
		switch c.next {
		case notMQTT:
			return len(b)
		case body:
			taken := min(c.remaining, len(b)-n)
			c.remaining -= taken
			n += taken
		default:
			c.readHeader(b[n])
			n++
		}
		if c.next == body && c.remaining == 0 {
			c.next = packetType
			break
		}
	}
	return n
}

// readHeader takes one byte of a fixed header (MQTT 5.0 sections 2.1.1 and 1.5.5).
func (c *Cutter) readHeader(b byte) {
	const (
		maxLengthBytes = 4
		continues      = 0x80
	)
	const (
		connack = byte(mqttpacket.CONNACK) << 4
		auth    = byte(mqttpacket.AUTH) << 4
	)
	switch {
	case c.next == firstType && b != connack && b != auth, c.next == length && c.lengthBytes == maxLengthBytes:
		c.next = notMQTT
	case c.next != length:
		c.next = length
		c.lengthBytes = 0
	default:
		c.remaining |= int(b&^continues) << (7 * c.lengthBytes)
		c.lengthBytes++
		if b&continues == 0 {
			c.next = body
		}
	}
}
