// Package mqttpacket reads and writes the few MQTT packets with which sheaf takes part in a bridge's connection,
// and compares topic filters. [ParseVarint] reads MQTT's lengths for other packages too. Sections are those of MQTT 5.0.
//
// Limitations: it checks only what it needs to find a field. Package parsers/mqtt follows other hosts' traffic.
package mqttpacket

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// A Type is the kind of a packet (section 2.1.2).
type Type uint8

// These are the types that sheaf looks at.
const (
	CONNECT     Type = 1
	CONNACK     Type = 2
	PUBLISH     Type = 3
	PUBACK      Type = 4
	PUBREC      Type = 5
	PUBREL      Type = 6
	PUBCOMP     Type = 7
	SUBSCRIBE   Type = 8
	SUBACK      Type = 9
	UNSUBSCRIBE Type = 10
	UNSUBACK    Type = 11
	PINGREQ     Type = 12
	PINGRESP    Type = 13
	DISCONNECT  Type = 14
	AUTH        Type = 15
)

const (
	// Level311 and Level5 are the protocol levels of MQTT 3.1.1 and 5.0.
	Level311 = 4
	Level5   = 5
	// FirstFailure is the lowest reason code that reports a failure (section 2.4).
	FirstFailure = 0x80
	// maxLength is the length of the longest body.
	maxLength = 1<<28 - 1
	// maxControl limits the packets that are read into memory. It fits a CONNECT with five of the longest strings.
	maxControl = 6 << 16
)

// ErrMalformed reports bytes that are not the expected packet.
var ErrMalformed = errors.New("malformed MQTT packet")

// These are the flags of a PUBLISH (section 3.3.1).
const (
	FlagRetain = 0x01
	FlagQoS1   = 0x02
	FlagsQoS   = 0x06
	FlagDup    = 0x08
)

// A Header is the fixed header of a packet (section 2.1.1).
type Header struct {
	Type   Type
	Flags  uint8
	Length int // Length is that of the body.
}

// QoS returns the QoS of a PUBLISH.
func (h Header) QoS() uint8 { return h.Flags >> 1 & 3 }

// IsRetained returns the retain flag of a PUBLISH.
func (h Header) IsRetained() bool { return h.Flags&FlagRetain != 0 }

// Size returns the length of the whole packet.
func (h Header) Size() int {
	var buf [5]byte
	return len(AppendHeader(buf[:0], h)) + h.Length
}

// AppendHeader appends h to dst.
func AppendHeader(dst []byte, h Header) []byte {
	return binary.AppendUvarint(append(dst, uint8(h.Type)<<4|h.Flags), uint64(h.Length))
}

// Append appends a packet to dst.
func Append(dst []byte, t Type, flags uint8, body ...byte) []byte {
	return append(AppendHeader(dst, Header{t, flags, len(body)}), body...)
}

// AppendString appends a string of at most 65,535 bytes with its length (section 1.5.4).
func AppendString(dst []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(s))), s...)
}

// ReadHeader reads the header of the next packet.
func ReadHeader(r *bufio.Reader) (Header, error) {
	first, err := r.ReadByte()
	if err != nil {
		return Header{}, err
	}
	for size := 1; ; size++ { // Peeking further could wait for the next packet.
		start, err := r.Peek(size)
		if err != nil {
			return Header{}, err
		}
		switch length, n, err := ParseVarint(start); err {
		case nil:
			_, _ = r.Discard(n) // These bytes are in the buffer.
			return Header{Type: Type(first >> 4), Flags: first & 0x0f, Length: length}, nil
		case ErrLongVarint:
			return Header{}, ErrMalformed
		}
	}
}

// ReadBody reads the body that follows a header, unless it is longer than maxControl.
func ReadBody(r *bufio.Reader, h Header) ([]byte, error) {
	if h.Length > maxControl {
		return nil, fmt.Errorf("%w: it has %d bytes", ErrMalformed, h.Length)
	}
	body := make([]byte, h.Length)
	_, err := io.ReadFull(r, body)
	return body, err
}

// Read reads the next packet, which must have the given type, and returns its body.
func Read(r *bufio.Reader, want Type) ([]byte, error) {
	h, err := ReadHeader(r)
	if err != nil {
		return nil, err
	}
	if h.Type != want {
		return nil, fmt.Errorf("%w: its type is %d instead of %d", ErrMalformed, h.Type, want)
	}
	return ReadBody(r, h)
}
