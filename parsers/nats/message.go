package nats

import (
	"bytes"

	"sheaf/parsers"
)

// A FieldKind says what a Field of a message is.
type FieldKind uint8

// The fields.
const (
	FieldOptions FieldKind = iota + 1 // the JSON object of an INFO or CONNECT
	FieldError                        // the text of an -ERR
	FieldSubject
	FieldSID
	FieldQueue // SUB
	FieldReply
	FieldMax        // UNSUB
	FieldStatus     // what follows NATS/1.0 in the headers: 503, or 100 Idle Heartbeat
	FieldHeaderName // followed by its value
	FieldHeaderValue
	FieldPayload
)

// A Field is the position of one field in a message.
type Field struct {
	Kind     FieldKind
	Off, Len int // from the message's first byte
}

// Bytes returns the field's bytes, borrowed from the message that it was parsed from.
func (f Field) Bytes(message []byte) []byte { return message[f.Off : f.Off+f.Len] }

// A Message is one parsed NATS message.
type Message struct {
	Name   Name
	Length int // bytes of the whole message
	Fields []Field
}

// Field returns the first field with the given kind.
func (m *Message) Field(kind FieldKind) (Field, bool) {
	for _, f := range m.Fields {
		if f.Kind == kind {
			return f, true
		}
	}
	return Field{}, false
}

// Header returns the value of the header with the given name, which is case-sensitive.
func (m *Message) Header(message []byte, name string) (Field, bool) {
	for i, f := range m.Fields[:max(len(m.Fields)-1, 0)] {
		if f.Kind == FieldHeaderName && string(f.Bytes(message)) == name {
			return m.Fields[i+1], true
		}
	}
	return Field{}, false
}

// Parse parses the message at the start of b and returns its size. The error is parsers.ErrCut if b ends inside
// the message, and otherwise a *parsers.Error.
func Parse(b []byte) (Message, int, error) {
	var hdr header
	if bad := parseHeader(b, &hdr); bad != ok {
		name, _, _ := verb(b)
		return Message{}, 0, bad.err(name, hdr.body)
	}
	if hdr.size == 0 || len(b) < hdr.size {
		return Message{}, 0, parsers.ErrCut
	}
	m := Message{Name: hdr.name, Length: hdr.size}
	note := func(kind FieldKind, a arg) {
		if a.len > 0 {
			m.Fields = append(m.Fields, Field{kind, int(a.off), int(a.len)})
		}
	}
	text := len(bytes.TrimRight(b[hdr.body:max(hdr.line, hdr.body)], "\r\n"))
	switch hdr.name {
	case INFO, CONNECT:
		m.Fields = []Field{{FieldOptions, hdr.body, text}}
	case ERR:
		m.Fields = []Field{{FieldError, hdr.body, text}}
	case SUB:
		note(FieldSubject, hdr.args[hdr.subject])
		note(FieldQueue, between(b, hdr.args[hdr.subject], hdr.args[hdr.sid]))
		note(FieldSID, hdr.args[hdr.sid])
	case UNSUB:
		note(FieldSID, hdr.args[hdr.sid])
		note(FieldMax, between(b, hdr.args[hdr.sid], arg{off: int32(hdr.line)}))
	case PUB, HPUB, MSG, HMSG:
		note(FieldSubject, hdr.args[hdr.subject])
		note(FieldSID, hdr.args[hdr.sid])
		note(FieldReply, hdr.args[hdr.reply])
		if bad := m.headers(b, hdr.line, hdr.body); bad != ok {
			return Message{}, 0, bad.err(hdr.name, hdr.line)
		}
		m.Fields = append(m.Fields, Field{FieldPayload, hdr.body, hdr.size - 2 - hdr.body})
	}
	return m, hdr.size, nil
}

// between returns the field between two others.
func between(b []byte, left, right arg) arg {
	from, to := int(left.off+left.len), int(right.off)
	rest := bytes.TrimLeft(b[from:to], " \t")
	from = to - len(rest)
	return arg{int32(from), int32(len(bytes.TrimRight(rest, " \t\r\n")))}
}

// headers records the fields of the header block b[at:end]. It consists of a version line, name-value lines and an
// empty line.
func (m *Message) headers(b []byte, at, end int) fault {
	for first := true; at < end; first = false {
		line := bytes.Index(b[at:end], []byte("\r\n"))
		switch {
		case line < 0:
			return faultHeaders
		case line == 0 && at+2 == end && !first:
			return ok
		case line == 0:
			return faultHeaders
		}
		stop := at + line
		colon := bytes.IndexByte(b[at:stop], ':')
		switch {
		case first:
			if space := bytes.IndexByte(b[at:stop], ' '); space >= 0 {
				m.Fields = append(m.Fields, Field{FieldStatus, at + space + 1, line - space - 1})
			}
		case colon < 1:
			return faultHeaders
		default:
			value := at + colon + 1
			for value < stop && blank(b[value]) {
				value++
			}
			m.Fields = append(m.Fields, Field{FieldHeaderName, at, colon}, Field{FieldHeaderValue, value, stop - value})
		}
		at = stop + 2
	}
	if end > 0 && m.Name != PUB && m.Name != MSG && at == end {
		return faultHeaders // no empty line
	}
	return ok
}
