package mqttpacket

import (
	"encoding/binary"
	"slices"
)

// A PropertyID names a property (section 2.2.2.2).
type PropertyID uint8

// These are the properties that sheaf reads or changes.
const (
	MessageExpiry            PropertyID = 0x02
	SubscriptionID           PropertyID = 0x0b
	SessionExpiry            PropertyID = 0x11
	ServerKeepalive          PropertyID = 0x13
	ReceiveMaximum           PropertyID = 0x21
	TopicAliasMaximum        PropertyID = 0x22
	MaximumQoS               PropertyID = 0x24
	RetainAvailable          PropertyID = 0x25
	MaximumPacketSize        PropertyID = 0x27
	WildcardsAvailable       PropertyID = 0x28
	SubscriptionIDsAvailable PropertyID = 0x29
	SharingAvailable         PropertyID = 0x2a
)

// A Property is one of the properties of a CONNECT, a CONNACK or a PUBLISH. Its value is borrowed.
type Property struct {
	ID    PropertyID
	Value []byte
}

// KeepSession is the property with which a session never expires, as in MQTT 3.1.1 (section 3.1.2.11.2).
func KeepSession() Property { return Property{SessionExpiry, []byte{0xff, 0xff, 0xff, 0xff}} }

// Properties holds the properties of a packet in their order.
type Properties []Property

// Value returns the value of a property, or nil if it is absent.
func (all Properties) Value(id PropertyID) []byte {
	for _, p := range all {
		if p.ID == id {
			return p.Value
		}
	}
	return nil
}

// Number returns the value of a property that is an integer, or 0 if it is absent.
func (all Properties) Number(id PropertyID) (n uint32) {
	for _, b := range all.Value(id) {
		n = n<<8 | uint32(b)
	}
	return n
}

// IsZero reports whether a property is present, and has the value 0. That is how a server turns a feature off.
func (all Properties) IsZero(id PropertyID) bool { return all.Value(id) != nil && all.Number(id) == 0 }

// Without returns a copy that lacks some properties.
func (all Properties) Without(ids ...PropertyID) Properties {
	return slices.DeleteFunc(slices.Clone(all), func(p Property) bool { return slices.Contains(ids, p.ID) })
}

// ParseProperties parses the list at the start of b, and returns its length.
func ParseProperties(b []byte) (all Properties, n int, err error) {
	length, n, err := ParseVarint(b)
	if err != nil || length > len(b)-n {
		return nil, 0, ErrMalformed
	}
	end := n + length
	for b = b[n:end]; len(b) > 0; {
		id := PropertyID(b[0])
		rest := b[1:]
		size := valueLen(id, rest)
		if size == 0 || size > len(rest) {
			return nil, 0, ErrMalformed
		}
		all = append(all, Property{id, rest[:size]})
		b = rest[size:]
	}
	return all, end, nil
}

// valueLen returns the length of the value that b begins with, or 0 for an unknown property.
func valueLen(id PropertyID, b []byte) int {
	switch id {
	case 0x01, 0x17, 0x19, MaximumQoS, RetainAvailable, WildcardsAvailable, SubscriptionIDsAvailable, SharingAvailable:
		return 1
	case ServerKeepalive, ReceiveMaximum, TopicAliasMaximum, 0x23:
		return 2
	case MessageExpiry, SessionExpiry, MaximumPacketSize:
		return 4
	case SubscriptionID:
		_, n, _ := ParseVarint(b) // n is 0 after an error.
		return n
	case 0x03, 0x08, 0x09, 0x12, 0x15, 0x16, 0x1a, 0x1c, 0x1f:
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
