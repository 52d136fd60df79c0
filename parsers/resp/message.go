package resp

import "sheaf/parsers"

// A FieldKind says what a Field of a message is.
type FieldKind uint8

// The fields.
const (
	FieldHead    FieldKind = iota + 1 // the number of elements of an aggregate
	FieldElement                      // any string, number or line that has no more specific kind
	FieldWord                         // a command's name, or a push's kind
	FieldEvent                        // the channel or key
	FieldPayload                      // the payload of a PUBLISH or a pushed message
	FieldNull                         // a RESP2 null string or null array
	FieldLine                         // what follows the name of an inline command
)

// A Field is the position of one element in a message. It excludes the type byte, the length prefix and the line
// ending.
type Field struct {
	Kind     FieldKind
	Type     byte // the RESP type byte, such as '$' for a string; 0 in inline commands
	Depth    int  // the number of enclosing aggregates
	Off, Len int  // from the message's first byte
}

// Bytes returns the field's bytes, borrowed from the message that it was parsed from.
func (f Field) Bytes(message []byte) []byte { return message[f.Off : f.Off+f.Len] }

// A Message is one parsed RESP message.
type Message struct {
	Name   Name
	Inline bool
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

// Parse parses the message at the start of b and returns its size. It does not know the sender, so an array of
// strings counts as a command if its first string is a command name. The error is parsers.ErrCut if b ends inside
// the message, and otherwise a *parsers.Error.
func Parse(b []byte) (Message, int, error) {
	var hdr header
	bad := parseHeader(b, unknown, &hdr)
	if bad != ok && bad != short {
		return Message{}, 0, bad.err(0)
	}
	if len(b) == 0 {
		return Message{}, 0, parsers.ErrCut
	}
	var w walker
	n, done, walkFault := w.start(b, &hdr)
	if walkFault != ok {
		return Message{}, 0, walkFault.err(0)
	}
	if bad == short || !done {
		return Message{}, 0, parsers.ErrCut
	}
	m := Message{Name: hdr.name, Inline: hdr.inline, Length: n}
	m.list(b[:n], &hdr)
	return m, n, nil
}

// list records the elements of a message that has already been validated.
func (m *Message) list(b []byte, hdr *header) {
	end := func(from int) int { // returns the end of the line
		for i := from; ; i++ {
			if b[i] == '\n' {
				if i > from && b[i-1] == '\r' {
					i--
				}
				return i
			}
		}
	}
	if m.Inline {
		if hdr.name != Empty {
			word := 0
			for b[word] > ' ' {
				word++
			}
			m.Fields = append(m.Fields, Field{Kind: FieldWord, Len: word})
			if hdr.topic > 0 {
				m.Fields = append(m.Fields, Field{Kind: FieldEvent, Off: hdr.topic, Len: hdr.topicLen})
			}
			if stop := end(hdr.body); stop > hdr.body {
				m.Fields = append(m.Fields, Field{Kind: FieldLine, Off: hdr.body, Len: stop - hdr.body})
			}
		}
		return
	}
	worded := (m.Name >= COMMAND && m.Name <= Push) || (m.Name == Pong && b[0] != '+')
	var open []int // values still to come, by depth
	for at := 0; at < len(b); {
		h, n, _ := element(b[at:])
		field := Field{Kind: FieldElement, Type: b[at], Depth: len(open), Off: at + 1, Len: n - 3}
		next := at + n
		more := 0
		switch h.kind {
		case kindLine:
			field.Len = end(at+1) - (at + 1)
			next = at + 1 + field.Len + 2
		case kindBulk:
			field.Off = next
			field.Len = h.n
			next += h.n + 2
		case kindAggregate, kindAttribute:
			field.Kind = FieldHead
			more = h.n
		case kindScalar:
			if b[at] == '$' || b[at] == '*' {
				field.Kind = FieldNull
			}
		}
		switch {
		case worded && len(m.Fields) == 1:
			field.Kind = FieldWord
		case hdr.topic > 0 && field.Off == hdr.topic:
			field.Kind = FieldEvent
		case field.Off == hdr.body && ((m.Name >= PUBLISH && m.Name <= SPUBLISH) || (m.Name >= Msg && m.Name <= SMsg)):
			field.Kind = FieldPayload
		}
		m.Fields = append(m.Fields, field)
		at = next
		if len(open) > 0 && h.kind != kindAttribute {
			open[len(open)-1]--
		}
		if more > 0 {
			open = append(open, more)
		}
		for len(open) > 0 && open[len(open)-1] == 0 {
			open = open[:len(open)-1]
		}
	}
}
