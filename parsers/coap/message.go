package coap

import "encoding/binary"

// An Option is an option's number and the position of its value.
type Option struct {
	Number   int
	Off, Len int // from the message's first byte
}

// Bytes returns the option's value, borrowed from the message that it was parsed from.
func (o Option) Bytes(message []byte) []byte { return message[o.Off : o.Off+o.Len] }

// A Message is one parsed CoAP message.
type Message struct {
	Name     Name
	Type     Type
	Code     uint8 // class in the upper three bits
	ID       uint16
	TokenLen int // length of the token, which follows the four-byte header
	Body     int // offset of the payload; the message's length when there is none
	Options  []Option
}

// Option returns the first option with the given number.
func (m *Message) Option(number int) (Option, bool) {
	for _, o := range m.Options {
		if o.Number == number {
			return o, true
		}
	}
	return Option{}, false
}

// Parse parses b, which must be one whole datagram. The error is a *parsers.Error.
func Parse(b []byte) (Message, error) {
	var hdr header
	if bad := parseHeader(b, &hdr); bad != ok {
		return Message{}, bad.err(hdr.body)
	}
	m := Message{
		Name:     hdr.name,
		Type:     hdr.kind,
		Code:     hdr.code,
		ID:       binary.BigEndian.Uint16(b[2:]),
		TokenLen: hdr.token.len,
		Body:     hdr.body,
	}
	for o := (options{at: hdr.options}); o.next(b); {
		m.Options = append(m.Options, Option{Number: o.number, Off: o.value.off, Len: o.value.len})
	}
	return m, nil
}
