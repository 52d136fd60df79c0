package coap

import "encoding/binary"

// headerSize is the size of the fixed header:
//
//	 0                   1                   2                   3
//	+---+---+-------+---------------+-------------------------------+
//	|Ver| T |  TKL  |      Code     |          Message ID           |
//	+---+---+-------+---------------+-------------------------------+
const headerSize = 4

const maxToken = 8

// payloadMarker ends the options where there is a payload.
const payloadMarker = 0xff

// A Type is the CoAP message type, which controls reliability (4.2, 4.3).
type Type uint8

// The types.
const (
	Confirmable Type = iota
	NonConfirmable
	Acknowledgement
	Reset
)

var types = [...]string{"CON", "NON", "ACK", "RST"}

// String returns the type's abbreviation.
func (t Type) String() string { return types[t&3] }

// An extent is the position of a field. Offsets are from the message's first byte.
type extent struct{ off, len int }

func (p extent) of(b []byte) []byte { return b[p.off : p.off+p.len] }

// A header holds the fields that precede a message's payload.
type header struct {
	kind    Type
	code    uint8
	name    Name
	token   extent
	options int    // offset of the first option
	observe extent // value of the Observe option; off is 0 when there is none
	path    extent // the first Uri-Path
	paths   int    // the number of Uri-Path options
	pathLen int    // the length of the whole path, including slashes
	body    int    // offset of the payload; the message's end when there is none
}

// request reports whether the message's code is a request method.
func (hdr *header) request() bool { return hdr.code>>5 == 0 && hdr.code != 0 }

// parseHeader parses a datagram into hdr, which must be zero. After an error, hdr.body is its approximate offset.
func parseHeader(b []byte, hdr *header) fault {
	if len(b) < headerSize {
		return faultHeader
	}
	if b[0]>>6 != 1 {
		return faultVersion
	}
	hdr.kind = Type(b[0] >> 4 & 3)
	hdr.code = b[1]
	hdr.token = extent{headerSize, int(b[0] & 0x0f)}
	hdr.name = codes[hdr.code]
	hdr.options = headerSize + hdr.token.len
	hdr.body = hdr.options
	switch {
	case hdr.token.len > maxToken:
		return faultTokenLength
	case hdr.code == 0:
		return hdr.empty(b)
	case hdr.name == 0:
		return faultCode
	case hdr.kind == Reset, hdr.kind == Acknowledgement && hdr.request(): // table 1
		return faultType
	case hdr.options > len(b):
		return faultToken
	}
	o := options{at: hdr.options}
	for o.next(b) {
		switch o.number {
		case optionObserve:
			if hdr.observe.off == 0 {
				hdr.observe = o.value
			}
		case optionURIPath:
			if hdr.paths == 0 {
				hdr.path = o.value
			} else {
				hdr.pathLen++
			}
			hdr.paths++
			hdr.pathLen += o.value.len
		}
	}
	hdr.body = o.at
	if hdr.observe.off != 0 && hdr.name == Content {
		hdr.name = Notification
	}
	return o.bad
}

// empty reads a message of code 0.00, which is four bytes (4.1).
func (hdr *header) empty(b []byte) fault {
	if len(b) != headerSize || hdr.token.len != 0 {
		return faultEmpty
	}
	switch hdr.kind {
	case Confirmable:
		hdr.name = Ping
	case Acknowledgement:
		hdr.name = Ack
	case Reset:
		hdr.name = Rst
	default: // 4.3
		return faultType
	}
	return ok
}

// options walks over the options of a message (3.1).
type options struct {
	at     int // offset of the next option or, after the last one, of the payload
	number int
	value  extent
	bad    fault
}

// next reads an option, and reports whether there was one.
func (o *options) next(b []byte) bool {
	if o.at >= len(b) || o.bad != ok {
		return false
	}
	first := b[o.at]
	if first == payloadMarker {
		if o.at+1 == len(b) {
			o.bad = faultPayload
			return false
		}
		o.at++
		return false
	}
	at := o.at + 1
	delta := int(first >> 4)
	length := int(first & 0x0f)
	if delta > 12 {
		delta, at, o.bad = extended(b, delta, at)
		if o.bad != ok {
			return false
		}
	}
	if length > 12 {
		length, at, o.bad = extended(b, length, at)
		if o.bad != ok {
			return false
		}
	}
	o.number += delta
	switch {
	case o.number > maxOption:
		o.bad = faultOption
		return false
	case length > len(b)-at:
		o.bad = faultOptionLength
		return false
	}
	o.value = extent{at, length}
	o.at = at + length
	return true
}

// extended reads an option delta or length that continues in extension bytes. n is its four-bit value, 13 or more.
func extended(b []byte, n, at int) (value, next int, bad fault) {
	switch {
	case n == 15:
		return 0, at, faultOption
	case n == 13 && at < len(b):
		return int(b[at]) + 13, at + 1, ok
	case n == 14 && at+1 < len(b):
		return int(binary.BigEndian.Uint16(b[at:])) + 269, at + 2, ok
	}
	return 0, at, faultOptionLength
}
