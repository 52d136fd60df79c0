package mqttsn

import "encoding/binary"

// A Message is one parsed MQTT-SN message.
type Message struct {
	Name      Name
	Forwarded bool   // a forwarder has encapsulated the message
	Flags     uint8  // 0 if the message has no flags
	Topic     uint16 // topic ID, where there is one
	ID        uint16 // message ID, where there is one
	Text      string // client ID or topic name
	Body      int    // offset of the data; the datagram's length when there is none
}

// QoS returns the quality of service of a PUBLISH, -1 to 2.
func (m *Message) QoS() int {
	if q := m.Flags >> 5 & 3; q != 3 {
		return int(q)
	}
	return -1
}

// Dup reports whether a PUBLISH or SUBSCRIBE has the DUP flag.
func (m *Message) Dup() bool { return m.Flags&flagDup != 0 }

// Retain reports whether a PUBLISH is marked as retained.
func (m *Message) Retain() bool { return m.Flags&flagRetain != 0 }

// Parse parses b, which must be one whole datagram. The error is a *parsers.Error.
func Parse(b []byte) (Message, error) {
	var hdr header
	if bad := parseHeader(b, &hdr); bad != ok {
		return Message{}, bad.err(hdr.body)
	}
	m := Message{
		Name:      hdr.name,
		Forwarded: hdr.encapLen > 0,
		Flags:     hdr.flags,
		Text:      string(hdr.text.of(b)),
		Body:      hdr.body,
	}
	if hdr.topic > 0 {
		m.Topic = binary.BigEndian.Uint16(b[hdr.topic:])
	}
	if hdr.id > 0 {
		m.ID = binary.BigEndian.Uint16(b[hdr.id:])
	}
	return m, nil
}
