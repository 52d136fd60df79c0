package mqttpacket

import (
	"encoding/binary"
	"slices"
)

// A PropertyID names a property (section 2.2.2.2).
type PropertyID uint8

// These are the properties that sheaf reads or changes.
const (
	SessionExpiry     PropertyID = 0x11
	ReceiveMaximum    PropertyID = 0x21
	TopicAliasMaximum PropertyID = 0x22
	MaximumPacketSize PropertyID = 0x27
)

// A Property is one of the properties of a CONNECT or a CONNACK. Its value is borrowed.
type Property struct {
	ID    PropertyID
	Value []byte
}

// KeepSession is the property with which a session never expires, as in MQTT 3.1.1 (section 3.1.2.11.2).
func KeepSession() Property { return Property{SessionExpiry, []byte{0xff, 0xff, 0xff, 0xff}} }

// Properties holds the properties of a packet in their order.
type Properties []Property

// Number returns the value of a property that is an integer, or 0 if it is absent.
func (all Properties) Number(id PropertyID) (n uint32) {
	if i := slices.IndexFunc(all, func(p Property) bool { return p.ID == id }); i >= 0 {
		for _, b := range all[i].Value {
			n = n<<8 | uint32(b)
		}
	}
	return n
}

// Without returns a copy that lacks some properties.
func (all Properties) Without(ids ...PropertyID) Properties {
	return slices.DeleteFunc(slices.Clone(all), func(p Property) bool { return slices.Contains(ids, p.ID) })
}

// ParseProperties parses the list at the start of b, and returns its length.
func ParseProperties(b []byte) (all Properties, n int, err error) {
	length, n := binary.Uvarint(b)
	if n <= 0 || length > uint64(len(b)-n) {
		return nil, 0, ErrMalformed
	}
	end := n + int(length)
	for b = b[n:end]; len(b) > 0; {
		id, rest := PropertyID(b[0]), b[1:]
		size := valueLen(id, rest)
		if size == 0 || size > len(rest) {
			return nil, 0, ErrMalformed
		}
		all, b = append(all, Property{id, rest[:size]}), rest[size:]
	}
	return all, end, nil
}

// valueLen returns the length of the value that b begins with, or 0 if neither a CONNECT nor a CONNACK can have it.
func valueLen(id PropertyID, b []byte) int {
	switch id {
	case 0x17, 0x19, 0x24, 0x25, 0x28, 0x29, 0x2a:
		return 1
	case 0x13, ReceiveMaximum, TopicAliasMaximum:
		return 2
	case SessionExpiry, MaximumPacketSize:
		return 4
	case 0x12, 0x15, 0x16, 0x1a, 0x1c, 0x1f:
		return stringLen(b)
	case 0x26: // A user property has a name and a value.
		name := stringLen(b)
		if value := stringLen(b[name:]); name > 0 && value > 0 {
			return name + value
		}
	}
	return 0
}

// AppendProperties appends a list with its length to dst.
func AppendProperties(dst []byte, all Properties) []byte {
	var list []byte
	for _, p := range all {
		list = append(append(list, byte(p.ID)), p.Value...)
	}
	return append(binary.AppendUvarint(dst, uint64(len(list))), list...)
}
