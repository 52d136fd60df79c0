package mqttpacket

import (
	"bufio"
	"cmp"
	"encoding/binary"
)

// payloadStart is how much of a payload [ReadPublish] reads.
const payloadStart = 4 << 10

// A Publish is the start of a PUBLISH (section 3.3). Its slices are owned.
type Publish struct {
	// Flags holds the flags of the fixed header.
	Flags uint8
	Topic string
	ID    uint16 // ID is 0 at QoS 0.
	// Properties holds the list with its length. It is nil before MQTT 5, and so is a list above
	// maxControl, which stays unread.
	Properties []byte
	// Payload holds the start of the payload, and Unread counts the bytes of the packet that follow.
	Payload []byte
	Unread  int
}

// Header returns the fixed header of the whole packet.
func (p Publish) Header() Header {
	h := Header{PUBLISH, p.Flags, 2 + len(p.Topic) + len(p.Properties) + len(p.Payload) + p.Unread}
	if h.QoS() > 0 {
		h.Length += 2
	}
	return h
}

// ReadPublish reads the start of the body that follows a header, on a connection with the given protocol level.
func ReadPublish(r *bufio.Reader, h Header, level uint8) (p Publish, err error) {
	p = Publish{Flags: h.Flags, Unread: h.Length}
	read := func(n int) (b []byte) {
		if n > p.Unread {
			err = cmp.Or(err, ErrMalformed)
		}
		if err != nil {
			return make([]byte, 2)
		}
		p.Unread -= n
		b, err = ReadBody(r, Header{Length: n})
		return b
	}
	p.Topic = string(read(int(binary.BigEndian.Uint16(read(2)))))
	if h.QoS() > 0 {
		p.ID = binary.BigEndian.Uint16(read(2))
	}
	if level == Level5 && err == nil {
		// After an error, the length is incomplete, or the next read fails.
		start, _ := r.Peek(min(p.Unread, MaxVarintSize))
		switch length, n, lengthErr := ParseVarint(start); {
		case lengthErr != nil:
			return p, ErrMalformed
		case n+length > maxControl:
			return p, nil
		default:
			p.Properties = read(n + length)
		}
	}
	p.Payload = read(min(p.Unread, payloadStart))
	return p, err
}

// AppendPublish appends a PUBLISH to dst, without its unread bytes.
func AppendPublish(dst []byte, p Publish) []byte {
	h := p.Header()
	dst = AppendString(AppendHeader(dst, h), p.Topic)
	if h.QoS() > 0 {
		dst = binary.BigEndian.AppendUint16(dst, p.ID)
	}
	return append(append(dst, p.Properties...), p.Payload...)
}
