package beat

import (
	"hash/crc32"

	"sheaf/internal/base/wsframe"
	"sheaf/parsers"
)

// maxUnmasked is how many bytes of a WebSocket frame are unmasked at a time.
const maxUnmasked = 128

// A layer is the protocol directly on TCP, or the one inside WebSocket.
type layer uint8

const (
	outer layer = iota
	inner
	// Layers is the number of protocols that can have beats on one connection.
	Layers
)

// An event reports a complete unit, or the end of a WebSocket frame inside a unit.
type event struct {
	kind  kind
	layer layer
	token string // token is the payload of a WebSocket ping or pong.
	// isWhole is set unless the unit is only a part of a WebSocket message, which could not be removed.
	isWhole bool
	size    int64 // size counts the bytes of a whole unit, with its WebSocket header.
	// short describes the WebSocket message that ends here, if its protocol is not followed.
	short shortMessage
}

// A framer follows both layers of one direction.
type framer struct {
	isClient bool
	// isCompressed is set once a WebSocket extension has hidden the inner layer.
	isCompressed bool
	cutters      [Layers]cutter
	seen         int64 // seen counts the bytes of the current outer unit, including a frame's payload.

	frame      frameHeader  // frame is the current or last WebSocket frame with data. Its length counts down.
	phase      uint8        // phase is the position in the frame's masking key.
	unmasked   []byte       // unmasked is owned, and only reused.
	isWhole    bool         // isWhole is set while that frame may be a message with exactly one unit.
	isFragment bool         // isFragment is set if the frame's message goes on.
	short      shortMessage // short describes the frame so far.
}

func newFramer(isClient bool) framer {
	f := framer{isClient: isClient}
	for l := range Layers {
		f.cutters[l] = cutter{isClient: isClient, layer: l}
	}
	return f
}

// dialect returns a layer's dialect while its boundaries are known, and otherwise nil.
func (f *framer) dialect(l layer) *dialect {
	if f.cutters[outer].isLost() || f.cutters[l].isLost() {
		return nil
	}
	return f.cutters[l].dialect
}

// hasHeartbeats reports whether the layer has begun like a dialect whose beats get no answer.
func (f *framer) hasHeartbeats(l layer) bool {
	d := f.cutters[l].dialect
	return d != nil && !d.hasPings()
}

// hasRoom reports whether the protocols allow a unit of the layer now. A host may be stricter ([Conn.isMidMessage]).
func (f *framer) hasRoom(l layer) bool {
	isInsideMessage := l == inner && (f.isFragment || f.cutters[inner].isInside)
	return f.dialect(l) != nil && f.seen == 0 && !isInsideMessage
}

// isInControlFrame reports whether the unfinished unit may be a WebSocket ping or pong.
func (f *framer) isInControlFrame() bool {
	return f.dialect(outer) == webSocket && f.frame.length == 0 && f.seen < maxControlFrame
}

// advance consumes at least one byte of b, and none beyond the end of a unit in either layer.
func (f *framer) advance(b []byte) (n int, e event) {
	if f.frame.length > 0 {
		n, e = f.advancePayload(b)
	} else {
		n, e = f.advanceOuter(b)
	}

	f.seen += int64(n)
	e.size = f.seen
	if f.frame.length == 0 && !f.cutters[outer].isInside {
		f.seen = 0
	}
	return n, e
}

func (f *framer) advanceOuter(b []byte) (int, event) {
	n, p := f.cutters[outer].advance(b)
	// A client only offers extensions, and its server chooses. Compressed frames set a reserved bit.
	if (p.hasExtension && !f.isClient) || p.frame.first&wsframe.MaskReserved != 0 {
		f.cutters[inner].lose()
		f.isCompressed = true
	}
	if p.kind != envelope {
		return n, event{kind: p.kind, token: p.token, isWhole: true}
	}

	isFinal := p.frame.first&wsframe.FlagFin != 0
	f.isWhole = isFinal && !f.isFragment && !f.cutters[inner].isInside
	f.short = shortMessage{}
	if isFinal && !f.isFragment && p.frame.length <= maxHeartbeat && f.dialect(inner) == nil {
		f.short = shortMessage{length: int(p.frame.length), isOneByte: p.frame.hasOneByte()}
	}
	f.isFragment = !isFinal
	f.frame = p.frame
	f.phase = 0
	if p.frame.length == 0 {
		return n, event{kind: message}
	}
	return n, event{}
}

func (f *framer) advancePayload(b []byte) (int, event) {
	c := &f.cutters[inner]
	b = b[:min(int64(len(b)), f.frame.length)]
	// Bytes that the cutter only counts need no unmasking.
	isRead := f.short.length > 0 || (!c.isLost() && c.part.skip == 0)
	if f.frame.key != 0 && isRead {
		f.unmasked = parsers.Mask(f.unmasked[:0], b[:min(len(b), maxUnmasked)], f.frame.key, f.phase)
		b = f.unmasked
	}
	n, p := c.advance(b)
	f.frame.length -= int64(n)
	f.phase = (f.phase + uint8(n)) % wsframe.KeySize

	e := event{kind: p.kind, layer: inner, isWhole: f.isWhole && f.frame.length == 0}
	if e.kind == incomplete && f.frame.length == 0 { // To the outer layer, every frame is a message.
		e.kind = message
	}
	if f.short.length > 0 {
		f.short.checksum = crc32.Update(f.short.checksum, crc32.IEEETable, b[:n])
	}
	if f.frame.length == 0 {
		e.short = f.short
	}
	f.isWhole = f.isWhole && e.kind == incomplete
	return n, e
}

// appendBeat appends a gateway's own beat as the direction's sender would write it. The opcode is for the inner layer,
// and the token for a WebSocket ping or pong.
func (f *framer) appendBeat(dst []byte, d *dialect, opcode byte, token string) []byte {
	switch {
	case d == webSocket:
		return appendFrame(dst, opPing, token, f.isClient)
	case d == webSocketPongs:
		return appendFrame(dst, opPong, token, f.isClient)
	case f.cutters[outer].dialect == webSocket:
		return appendFrame(dst, opcode, d.beat, f.isClient)
	}
	return append(dst, d.beat...)
}

// appendAnswer appends the answer to a ping with the given token as the direction's sender would write it.
func (f *framer) appendAnswer(dst []byte, l layer, token string) []byte {
	d := f.cutters[l].dialect
	switch {
	case d == webSocket:
		return appendFrame(dst, opPong, token, f.isClient)
	case l == inner: // MQTT is the only dialect with pings there, and its frames are binary.
		return appendFrame(dst, opBinary, d.answer, f.isClient)
	}
	return append(dst, d.answer...)
}

// pulse describes the direction's beats of the given dialect, size and pace.
func (f *framer) pulse(d *dialect, size int, p pace) Pulse {
	pulse := Pulse{Interval: p.interval(), Size: size}
	if d == nil || !d.hasPings() {
		return pulse
	}

	// An answer is as long as its ping, except that only a client's frames have a masking key.
	pulse.AnswerSize = size
	switch {
	case f.cutters[outer].dialect != webSocket:
	case f.isClient:
		pulse.AnswerSize = max(size-wsframe.KeySize, 2)
	default:
		pulse.AnswerSize += wsframe.KeySize
	}
	return pulse
}
