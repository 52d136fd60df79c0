// Package datagram encrypts and decrypts thin datagrams (SPEC.md 11.1): packets that travel
// beside a QUIC connection with 18 bytes of overhead. They may be lost or reordered, but
// none is delivered twice, modified, or to another lane. A repeat is a datagram in its own right.
// Acknowledgements and congestion control are the caller's job.
package datagram

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"sheaf/tunnel/internal/socket"
)

const (
	// The header is a byte with the lane and the flags, and the lowest byte of the number.
	headerLen = 2
	// MaxPayload is the largest payload of a datagram.
	MaxPayload = socket.MaxPayload - headerLen - TagLen
	// Window is how many numbers are accepted, starting with the expected one.
	Window = 64
	// With phaseBits, each key seals 1/128 of the packets that RFC 9001 section 6.6 allows.
	phaseBits     = 16
	exporterLabel = "EXPORTER-sheaf-thin-datagram"

	// flagRepeat marks the second datagram with a number. Repeats have keys of their own, so that no
	// nonce is used twice and nobody else can turn a datagram into its repeat.
	flagRepeat  = 0x08
	repeatLabel = "EXPORTER-sheaf-thin-repeat"
)

var (
	// ErrInvalid reports a datagram that cannot be sent, or a packet that is not authentic.
	ErrInvalid = errors.New("tunnel: datagram")
	// ErrDuplicate reports a packet whose number was seen before or is outside the window.
	ErrDuplicate = errors.New("duplicate datagram")
)

// firstBytes divides a packet's first byte, for each class of lane. The bits in flagMask hold the flags,
// and the others equal prefix. Signals and transfers use the values between the two ranges, and QUIC
// uses those above them.
var firstBytes = [...]struct{ prefix, flagMask byte }{{0x00, 0x1f}, {0x30, 0x0f}}

// Lane returns the class of the lane to which a packet belongs. It reports false if the packet, which
// must not be empty, is no thin datagram.
func Lane(packet []byte) (class uint8, ok bool) {
	for class, first := range firstBytes {
		if packet[0]&^first.flagMask == first.prefix {
			return uint8(class), true
		}
	}
	return 0, false
}

// A Datagram is a thin datagram in clear text.
type Datagram struct {
	// Number starts at 1 and must grow with each datagram, because it is the nonce. That holds
	// separately for repeats, which have the flag 0x08.
	Number uint64
	// Flags is at most 0x1f, or 0x0f on the bulk lane. It is authenticated but not encrypted.
	Flags   uint8
	Payload []byte
}

// A Session is what a lane's keys are derived from.
type Session struct {
	// Export is the connection's TLS exporter.
	Export func(label string, context []byte, length int) ([]byte, error)
	// Suite is the TLS cipher suite, which was chosen to be fast at both ends.
	Suite uint16
	// Stream is the ID of the lane's QUIC stream.
	Stream uint64
}

// A Channel is one end of a lane's datagrams. One goroutine may call Seal while another
// calls Open.
type Channel struct {
	class    uint8
	expected atomic.Uint64

	sealing, sealingRepeats sequence
	packet                  []byte

	opening, openingRepeats sequence
	seen                    [Window]uint64 // seen does not cover repeats.
	plain                   []byte
}

// A sequence is a cipher with the number that it has last sealed or opened.
type sequence struct {
	*Cipher
	last uint64
}

// NewChannel returns the initiator's or the listener's end, for a lane of class 0 or 1.
func NewChannel(s Session, class uint8, initiator bool) *Channel {
	c := &Channel{class: class}
	c.sealing.Cipher = NewCipher(s, exporterLabel, phaseBits, initiator)
	c.opening.Cipher = NewCipher(s, exporterLabel, phaseBits, !initiator)
	c.sealingRepeats.Cipher = NewCipher(s, repeatLabel, phaseBits, initiator)
	c.openingRepeats.Cipher = NewCipher(s, repeatLabel, phaseBits, !initiator)
	c.Expect(1)
	return c
}

// Expect sets the lowest number that is still wanted. It must never decrease.
func (c *Channel) Expect(number uint64) { c.expected.Store(number) }

// Seal returns the packet for a datagram. It is borrowed until the next call.
func (c *Channel) Seal(g Datagram) (packet []byte, err error) {
	first := firstBytes[c.class]
	s := &c.sealing
	if g.Flags&flagRepeat != 0 {
		s = &c.sealingRepeats
	}
	if g.Number <= s.last || g.Flags > first.flagMask || len(g.Payload) > MaxPayload {
		return nil, fmt.Errorf("%w: number %d after %d, flags %#x, %d bytes",
			ErrInvalid, g.Number, s.last, g.Flags, len(g.Payload))
	}
	s.last = g.Number
	header := append(c.packet[:0], first.prefix|g.Flags, byte(g.Number))
	if c.packet, err = s.Seal(header, header, g.Payload, g.Number); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return c.packet, nil
}

// Open returns the datagram in a borrowed packet. The caller owns its payload.
func (c *Channel) Open(packet []byte) (Datagram, error) {
	if len(packet) < headerLen+TagLen || len(packet) > socket.MaxPayload {
		return Datagram{}, ErrInvalid
	}
	s := &c.opening
	isRepeat := packet[0]&flagRepeat != 0
	expected := c.expected.Load()
	lowest := expected
	if isRepeat { // The repeat of a datagram that has arrived shows that its acknowledgement was lost.
		s = &c.openingRepeats
		lowest = max(expected-min(expected, Window), s.last+1)
	}
	number := lowest + uint64(packet[1]-byte(lowest))
	if number >= expected+Window || (!isRepeat && c.seen[number%Window] == number) {
		return Datagram{}, ErrDuplicate
	}
	plain, err := s.Open(c.plain[:0], packet[:headerLen], packet[headerLen:], number)
	if err != nil {
		return Datagram{}, ErrInvalid
	}
	c.plain = plain
	s.last = number
	if !isRepeat {
		c.seen[number%Window] = number
	}
	return Datagram{number, packet[0] & firstBytes[c.class].flagMask, bytes.Clone(plain)}, nil
}
