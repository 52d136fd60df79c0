package oneway

import "bytes"

// These are the frame types and the sizes of AMQP 0-9-1 (section 4.2.3).
const (
	frameMethod    = 1
	frameHeader    = 2
	frameBody      = 3
	frameHeartbeat = 8

	amqpFrameHeader = 7
	amqpOverhead    = amqpFrameHeader + 1
)

// protocolHeaderSize is the size of the header with which a connection of either AMQP begins.
const protocolHeaderSize = 8

// These are the methods that decide whether messages are answered, each with its class.
const (
	channelOpen   = 20<<16 | 10
	basicConsume  = 60<<16 | 20
	basicPublish  = 60<<16 | 40
	basicDeliver  = 60<<16 | 60
	confirmSelect = 85<<16 | 10
	txSelect      = 90<<16 | 10
)

// These are a bit of basic.consume, and two of a content header's property flags (section 4.2.6.1).
const (
	flagNoAck         = 0x02
	flagCorrelationID = 0x0400
	flagReplyTo       = 0x0200
)

// A channelSet has a bit for each of the first 64 channels. Other channels are in no set.
type channelSet uint64

// amqp is the dialect of AMQP 0-9-1. A message is a method, a content header and any number of bodies on one channel.
type amqp struct {
	// confirmed has the channels on which the messages of each side are answered.
	confirmed [sides]channelSet
	// oneWay has the channels on which each side's current message is one-way, as far as it has been read.
	oneWay [sides]channelSet
}

func (a *amqp) read(head []byte, from side) unit {
	if len(head) < amqpOverhead {
		return unit{}
	}
	if bytes.HasPrefix(head, []byte("AMQP")) {
		return unit{kind: other, size: protocolHeaderSize}
	}

	c := cursor{rest: head}
	frameType := c.number(1)
	channel := channelSet(1) << c.number(2)
	size := amqpOverhead + int64(c.number(4))
	c = newCursor(c.rest, size-amqpOverhead)

	var p properties
	isOneWay := a.oneWay[from]&channel != 0
	switch frameType {
	case frameMethod:
		isOneWay = a.readMethod(&c, channel, from)
	case frameHeader:
		const classWeightAndSize = 12
		c.take(classWeightAndSize)
		flags := c.number(2)
		p = properties{hasReplyAddress: flags&flagReplyTo != 0, hasCorrelationID: flags&flagCorrelationID != 0}
	case frameBody:
	case frameHeartbeat:
		return unit{kind: other, size: size}
	default:
		return unit{kind: unreadable}
	}
	if c.isShort {
		return cutShort(head, size)
	}

	u := p.unit(size, isOneWay)
	a.oneWay[from] &^= channel
	if u.kind == message {
		a.oneWay[from] |= channel
	}
	return u
}

// readMethod reports whether a method begins a message that nothing confirms.
func (a *amqp) readMethod(c *cursor, channel channelSet, from side) bool {
	isUnconfirmed := channel&^a.confirmed[from] != 0
	switch c.number(4) {
	case channelOpen:
		a.confirmed[client] &^= channel
		a.confirmed[server] &^= channel
	case confirmSelect, txSelect:
		a.confirmed[client] |= channel
	case basicConsume:
		if flags := readFlags(c); !c.isShort && flags&flagNoAck == 0 {
			a.confirmed[server] |= channel
		}
	case basicPublish: // The broker may return a mandatory or an immediate message.
		return readFlags(c) == 0 && isUnconfirmed
	case basicDeliver:
		return isUnconfirmed
	}
	return false
}

// readFlags returns the bits of basic.consume or basic.publish, which follow a reserved field and two names.
func readFlags(c *cursor) uint64 {
	c.take(2)
	c.sized(1)
	c.sized(1)
	return c.number(1)
}
