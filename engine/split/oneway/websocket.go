package oneway

import (
	"bytes"
	"math"

	"sheaf/internal/base/wsframe"
)

// flagControl is set in the opcodes of control frames (RFC 6455 section 5.5).
const flagControl = 0x08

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

	h, n, err := wsframe.ParseHeader(head)
	size := int64(n)
	switch {
	case err != nil:
		return unit{}
	case h.First&wsframe.MaskReserved != 0, h.Length > math.MaxUint32: // An extension such as permessage-deflate sets those bits.
		return unit{kind: unreadable}
	case h.First&flagControl != 0:
		return unit{kind: other, size: size + int64(h.Length)}
	case h.Length == 0:
		return unit{kind: trailer, size: size}
	}
	return unit{kind: envelope, size: size, payload: int64(h.Length), key: h.Key}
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
