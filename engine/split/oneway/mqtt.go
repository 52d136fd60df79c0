package oneway

import (
	"errors"

	"sheaf/internal/base/mqttpacket"
)

// These are parts of a packet's first byte (MQTT 5.0 section 2.1).
const (
	typeConnect, typePublish = 0x10, 0x30
	maskType, maskQoS        = 0xf0, 0x06
)

// These are the properties of a PUBLISH (MQTT 5.0 section 3.3.2.3).
const (
	propertyFormat          = 0x01
	propertyExpiry          = 0x02
	propertyContentType     = 0x03
	propertyResponseTopic   = 0x08
	propertyCorrelationData = 0x09
	propertySubscription    = 0x0b
	propertyTopicAlias      = 0x23
	propertyUser            = 0x26
)

// mqtt is the dialect of MQTT 3.1, 3.1.1 and 5.
type mqtt struct {
	hasProperties bool // hasProperties is set by the CONNECT of MQTT 5.
}

func (m *mqtt) read(head []byte, _ side) unit {
	length, n, err := mqttpacket.ParseVarint(head[1:])
	if errors.Is(err, mqttpacket.ErrShortVarint) {
		return unit{}
	}
	if err != nil {
		return unit{kind: unreadable}
	}

	size := int64(1 + n + length)
	c := newCursor(head[1+n:], int64(length))
	u := unit{kind: other, size: size}
	switch head[0] & maskType {
	case typeConnect:
		const maskVersion = 0x7f // A bridge sets the highest bit.
		c.sized(2)
		m.hasProperties = c.number(1)&maskVersion >= 5
	case typePublish:
		isQoS0 := head[0]&maskQoS == 0
		var p properties
		if m.hasProperties {
			p = readPublish(&c, isQoS0)
		}
		u = p.unit(size, isQoS0)
	}
	if c.isShort {
		return cutShort(head, size)
	}
	return u
}

// readPublish reads the variable header of a PUBLISH of MQTT 5.
func readPublish(c *cursor, isQoS0 bool) (p properties) {
	c.sized(2)
	if !isQoS0 {
		c.take(2)
	}

	list := cursor{rest: c.take(c.varint())}
	for len(list.rest) > 0 && !list.isShort {
		switch list.number(1) {
		case propertyFormat:
			list.take(1)
		case propertyTopicAlias:
			list.take(2)
		case propertyExpiry:
			list.take(4)
		case propertySubscription:
			list.varint()
		case propertyContentType:
			list.sized(2)
		case propertyUser:
			list.sized(2)
			list.sized(2)
		case propertyResponseTopic:
			list.sized(2)
			p.hasReplyAddress = true
		case propertyCorrelationData:
			list.sized(2)
			p.hasCorrelationID = true
		default:
			list.isShort = true
		}
	}
	c.isShort = c.isShort || list.isShort
	return p
}

// varint reads a variable byte integer of MQTT.
func (c *cursor) varint() uint64 {
	value, n, err := mqttpacket.ParseVarint(c.rest)
	c.isShort = c.isShort || err != nil
	c.take(uint64(n))
	return uint64(value)
}
