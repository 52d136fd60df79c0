package amqp10

import "sheaf/parsers"

// A Field is the position of a performative's field or of a transfer's payload, with its name from the
// specification.
type Field struct {
	Name     string
	Code     byte // the constructor (1.6), 0 for a payload
	Off, Len int  // from the frame's first byte; for a list, map or array, they cover the elements
}

// Bytes returns the field's bytes, borrowed from the frame that it was parsed from.
func (f Field) Bytes(frame []byte) []byte { return frame[f.Off : f.Off+f.Len] }

// A Frame is one parsed AMQP 1.0 frame or protocol header.
type Frame struct {
	Name    Name
	Channel uint16
	Length  int     // bytes of the whole frame
	Fields  []Field // null fields are omitted
	Address Field   // the link's address, in an attach
}

// Field returns the field with the given name, such as "delivery-tag".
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
	b = b[:hdr.size]
	out := Frame{Name: hdr.name, Channel: hdr.channel, Length: hdr.size}
	w := walk{b: b, at: hdr.fields.off, limit: hdr.fields.off + hdr.fields.len, left: hdr.fields.count}
	for _, name := range performatives[hdr.name].fields {
		if v := w.next(); v.code != codeNull {
			out.Fields = append(out.Fields, Field{name, v.code, v.off, v.len})
		}
	}
	if w.bad == ok && hdr.name >= Open && w.at != w.limit {
		w.bad = faultTooLong
	}
	if w.bad != ok {
		return Frame{}, 0, w.bad.err(hdr.name, w.at)
	}
	if hdr.body < hdr.size {
		out.Fields = append(out.Fields, Field{Name: "payload", Off: hdr.body, Len: hdr.size - hdr.body})
	}
	if hdr.address.len > 0 {
		out.Address = Field{"address", codeString8, hdr.address.off, hdr.address.len}
	}
	return out, hdr.size, nil
}
