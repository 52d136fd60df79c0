package oneway

import (
	"bytes"
	"math"
)

// These are the parts of a frame's first two bytes (RFC 6455 section 5.2).
const (
	maskReserved, flagControl = 0x70, 0x08
	flagMasked, maskLength    = 0x80, 0x7f
	length16, length64        = 126, 127
)

// webSocket is the dialect of WebSocket. The payloads of its data frames form the bytes of the inner layer.
type webSocket struct {
	isUpgraded [sides]bool
}

func (w *webSocket) read(head []byte, from side) unit {
	if !w.isUpgraded[from] {
		u := readUpgrade(head, from)
		w.isUpgraded[from] = u.kind == other
		return u
	}

	c := cursor{rest: head}
	first, second := c.number(1), c.number(1)
	length := second & maskLength
	switch length {
	case length16:
		length = c.number(2)
	case length64:
		length = c.number(8)
	}
	var key uint32
	if second&flagMasked != 0 {
		key = uint32(c.number(4))
	}

	size := int64(len(head) - len(c.rest))
	switch {
	case c.isShort:
		return unit{}
	case first&maskReserved != 0, length > math.MaxUint32: // An extension such as permessage-deflate sets those bits.
		return unit{kind: unreadable}
	case first&flagControl != 0:
		return unit{kind: other, size: size + int64(length)}
	case length == 0:
		return unit{kind: trailer, size: size}
	}
	return unit{kind: envelope, size: size, payload: int64(length), key: key}
}

// readUpgrade reads the HTTP request or its response.
func readUpgrade(head []byte, from side) unit {
	line, rest, isComplete := cutLine(head)
	if from == server && isComplete && !bytes.HasPrefix(line, []byte("HTTP/1.1 101")) {
		return unit{kind: unreadable}
	}
	for isComplete && len(line) > 0 {
		line, rest, isComplete = cutLine(rest)
	}
	if !isComplete {
		return unit{}
	}
	return unit{kind: other, size: int64(len(head) - len(rest))}
}
