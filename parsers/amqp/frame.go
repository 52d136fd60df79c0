package amqp

import (
	"encoding/binary"

	"sheaf/parsers"
)

// A Field is the position of one field in a frame, with its name from the specification. The extent of a string or
// table excludes its length prefix.
type Field struct {
	Name     string
	Off, Len int // from the frame's first byte
}

// Bytes returns the field's bytes, borrowed from the frame that it was parsed from.
func (f Field) Bytes(frame []byte) []byte { return frame[f.Off : f.Off+f.Len] }

// A Frame is one parsed AMQP frame. A content header has the fields body-size and property-flags, followed by its
// properties. A content body has the single field body.
type Frame struct {
	Name    Name
	Channel uint16
	Length  int // bytes of the whole frame
	Fields  []Field
}

// Field returns the first field with the given name, such as "routing-key".
func (f *Frame) Field(name string) (Field, bool) {
	for _, field := range f.Fields {
		if field.Name == name {
			return field, true
		}
	}
	return Field{}, false
}

// Parse parses the frame at the start of b and returns its size. The error is parsers.ErrCut if b ends inside the
// frame, and otherwise a *parsers.Error.
func Parse(b []byte) (Frame, int, error) {
	var hdr header
	if bad := parseHeader(b, &hdr); bad != ok {
		return Frame{}, 0, bad.err(hdr.name, min(frameHeaderLen, len(b)))
	}
	if len(b) < hdr.size {
		return Frame{}, 0, parsers.ErrCut
	}
	if !hdr.ends(b) {
		return Frame{}, 0, faultEnd.err(hdr.name, hdr.size-1)
	}
	r := reader{b: b[:hdr.size-1], at: frameHeaderLen}
	switch hdr.kind {
	case typePreamble:
		r.b = b[:hdr.size]
		r.at = hdr.size
	case typeMethod:
		r.at = methodHeaderLen
		if hdr.name == Method {
			r.note("arguments", len(r.b)-r.at)
		}
		for _, a := range arguments[hdr.name] {
			r.argument(a)
		}
	case typeHeader:
		r.at = frameHeaderLen + 4
		r.note("body-size", 8)
		flags := binary.BigEndian.Uint16(b[r.at:])
		r.note("property-flags", 2)
		for i, a := range properties {
			if flags&(0x8000>>i) != 0 {
				r.argument(a)
			}
		}
	case typeBody:
		r.note("body", len(r.b)-r.at)
	}
	if r.bad == ok && r.at != len(r.b) {
		r.bad = faultTooLong
	}
	if r.bad != ok {
		return Frame{}, 0, r.bad.err(hdr.name, r.at)
	}
	return Frame{Name: hdr.name, Channel: hdr.channel, Length: hdr.size, Fields: r.fields}, hdr.size, nil
}

// A reader parses a frame and records its fields. It stops advancing after the first error.
type reader struct {
	b      []byte // the frame without its end octet
	at     int
	fields []Field
	bad    fault
}

// argument reads one field according to its encoding.
func (r *reader) argument(a argument) {
	prefix := 0
	switch a.kind {
	case 's':
		prefix = 1
	case 'l', 't':
		prefix = 4
	default:
		r.note(a.name, int(a.kind-'0'))
		return
	}
	if r.bad != ok {
		return
	}
	if len(r.b)-r.at < prefix {
		r.bad = faultTooShort
		return
	}
	n := uint32(r.b[r.at])
	if prefix == 4 {
		n = binary.BigEndian.Uint32(r.b[r.at:])
	}
	if uint64(n) > uint64(len(r.b)-r.at-prefix) {
		r.bad = faultString
		return
	}
	r.at += prefix
	r.note(a.name, int(n))
}

// note records a field of n bytes and advances past it.
func (r *reader) note(name string, n int) {
	if r.bad != ok {
		return
	}
	if len(r.b)-r.at < n {
		r.bad = faultTooShort
		return
	}
	r.fields = append(r.fields, Field{Name: name, Off: r.at, Len: n})
	r.at += n
}
