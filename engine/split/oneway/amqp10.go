package oneway

import "bytes"

// These are the constructors of AMQP 1.0 that are told apart (section 1.6).
const (
	codeDescribed  = 0x00
	codeNull       = 0x40
	codeTrue       = 0x41
	codeBoolean    = 0x56
	codeSmallUlong = 0x53
	codeUlong      = 0x80
	codeList0      = 0x45
	codeList8      = 0xc0
	codeList32     = 0xd0
)

// These are the descriptors of a transfer (section 2.7.5) and of a message's sections (section 3.2), in their order.
const (
	descriptorTransfer   = 0x14
	descriptorHeader     = 0x70
	descriptorProperties = 0x73
	descriptorFooter     = 0x78
)

// descriptorUnavailable stands for a descriptor that is missing or not numeric.
const descriptorUnavailable = 0

// amqp10 is the dialect of AMQP 1.0. The receiver of a settled transfer sends no disposition (section 2.6.12).
type amqp10 struct {
	// isContinued is set if a side's last transfer has announced another one for its message.
	isContinued [sides]bool
}

func (a *amqp10) read(head []byte, from side) unit {
	const headerSize = 8
	if len(head) < headerSize {
		return unit{}
	}
	if bytes.HasPrefix(head, []byte("AMQP")) {
		return unit{kind: other, size: protocolHeaderSize}
	}

	c := cursor{rest: head}
	size := int64(c.number(4))
	bodyAt := 4 * int64(c.number(1))
	switch isSASL := c.number(1) != 0; {
	case bodyAt < headerSize, size < bodyAt:
		return unit{kind: unreadable}
	case isSASL, size == bodyAt:
		return unit{kind: other, size: size}
	}

	c = newCursor(head, size)
	c.take(uint64(bodyAt))
	u := unit{kind: other, size: size}
	hasMore := a.isContinued[from]
	switch c.descriptor() {
	case descriptorTransfer:
		u, hasMore = a.readTransfer(&c, size, from)
	case descriptorUnavailable: // It may be a transfer with a call.
		u.isCall = true
	}
	if c.isShort {
		return cutShort(head, size)
	}
	a.isContinued[from] = hasMore
	return u
}

// readTransfer also reports whether the transfer's message goes on in another.
func (a *amqp10) readTransfer(c *cursor, size int64, from side) (u unit, hasMore bool) {
	const (
		format  = 3
		settled = 4
		more    = 5
		state   = 7
		aborted = 9
	)
	var fields [aborted + 1]value
	c.list(fields[:])
	hasMore = fields[more].isTrue()
	if a.isContinued[from] {
		return unit{kind: other, size: size}, hasMore
	}

	// Only the format 0 has the standard sections. In a part of a message, the properties may lie beyond the frame.
	var p properties
	isRead := fields[format].isZero() && !hasMore && !fields[aborted].isTrue()
	if isRead {
		p, isRead = c.properties()
	}
	if !isRead {
		return unit{kind: other, size: size, isCall: true}, hasMore
	}
	return p.unit(size, fields[settled].isTrue() && !fields[state].isSet()), hasMore
}

// properties reads a message up to its properties, or the place where they would be. It reports whether it got there.
func (c *cursor) properties() (p properties, isRead bool) {
	const replyTo, correlationID = 4, 5
	for {
		switch section := c.descriptor(); {
		case section < descriptorHeader, section > descriptorFooter:
			return p, false
		case section > descriptorProperties:
			return p, true
		case section == descriptorProperties:
			var fields [correlationID + 1]value
			c.list(fields[:])
			return properties{hasReplyAddress: fields[replyTo].isSet(), hasCorrelationID: fields[correlationID].isSet()}, true
		}
		c.value()
	}
}

// A value is an encoded value of AMQP 1.0, without its descriptor. The zero value is a missing field.
type value struct {
	code byte
	data []byte // data is borrowed from the head.
}

func (v value) isSet() bool  { return v.code != 0 && v.code != codeNull }
func (v value) isZero() bool { return len(bytes.TrimLeft(v.data, "\x00")) == 0 }
func (v value) isTrue() bool { return v.code == codeTrue || (v.code == codeBoolean && !v.isZero()) }

// descriptor reads the numeric descriptor of a described value. It does not read symbolic ones, which hosts rarely send.
func (c *cursor) descriptor() uint64 {
	switch c.number(2) {
	case codeDescribed<<8 | codeSmallUlong:
		return c.number(1)
	case codeDescribed<<8 | codeUlong:
		return c.number(8)
	}
	return descriptorUnavailable
}

// list reads a list, and stores as many of its first elements as fields has room for.
func (c *cursor) list(fields []value) {
	list := c.value()
	elements := cursor{rest: list.data}
	var count uint64
	switch list.code {
	case codeList0:
	case codeList8:
		count = elements.number(1)
	case codeList32:
		count = elements.number(4)
	default:
		elements.isShort = true
	}
	for i := range min(count, uint64(len(fields))) {
		fields[i] = elements.value()
	}
	c.isShort = c.isShort || elements.isShort
}

// value reads any value. The high bits of its constructor give its width (section 1.2).
func (c *cursor) value() (v value) {
	for left := 1; left > 0 && !c.isShort; left-- {
		v = value{code: byte(c.number(1))}
		switch category := v.code >> 4; {
		case v.code == codeDescribed: // A descriptor and the value follow.
			left += 2
		case category < 0x4:
			c.isShort = true
		case category == 0x4:
		case category <= 0x9:
			v.data = c.take(1 << (category - 0x5))
		case category%2 == 0:
			v.data = c.sized(1)
		default:
			v.data = c.sized(4)
		}
	}
	return v
}
