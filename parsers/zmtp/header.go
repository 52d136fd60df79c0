package zmtp

import (
	"bytes"
	"encoding/binary"

	"sheaf/parsers"
)

// The flags of a frame. The other bits are zero.
const (
	flagMore    = 1 << 0
	flagLong    = 1 << 1
	flagCommand = 1 << 2
)

const (
	maxFrameHeader = 9 // flags and a long size

	// The greeting consists of a 10-byte signature, a 2-byte version, a 20-byte mechanism, the as-server flag and
	// 31 bytes of filler.
	greetingSize  = 64
	signatureSize = 10

	// maxFrame is the largest accepted frame.
	maxFrame = 256 << 20

	// maxName is the longest accepted command name.
	maxName = 32

	// maxLook is the number of bytes of a frame's body that are examined.
	maxLook = 1 + maxName + parsers.MaxKeyEvent

	// maxHeader is an upper bound on the bytes that parseHeader needs.
	maxHeader = maxFrameHeader + maxLook
)

// A frame is one frame's header.
type frame struct {
	flags byte
	head  int // bytes of the header
	size  int // bytes of the body
}

// parseFrame reads a frame's header.
func parseFrame(b []byte) (f frame, bad fault) {
	if len(b) == 0 {
		return f, short
	}
	f.flags = b[0]
	if f.flags > flagCommand|flagLong || (f.flags&flagCommand != 0 && f.flags&flagMore != 0) {
		return f, faultFlags
	}
	if f.flags&flagLong == 0 {
		if len(b) < 2 {
			return f, short
		}
		f.head = 2
		f.size = int(b[1])
		return f, ok
	}
	// Check the size even if it is incomplete, so that invalid input is rejected as early as possible.
	n := min(len(b), maxFrameHeader)
	size := uint64(0)
	for i, c := range b[1:n] {
		size |= uint64(c) << (56 - 8*i)
	}
	if size > maxFrame {
		return f, faultSize
	}
	if n < maxFrameHeader {
		return f, short
	}
	f.head = maxFrameHeader
	f.size = int(size)
	return f, ok
}

// A header describes the start of a message. Offsets are from the message's first byte.
type header struct {
	name       Name
	size       int  // bytes of the first frame with its header, or of the greeting
	more       bool // more frames follow it
	topic      int  // offset of the topic
	topicLen   int  // length of the topic, or 0
	body       int  // offset after the frame header and topic; in a multi-frame message, that of the second frame
	subscriber bool // the handshake announced a SUB or XSUB socket
}

// parseHeader parses the start of a message into hdr, which must be zero. It returns short if it needs more bytes;
// maxHeader bytes or the whole message are always enough. Further bytes never change the result. If subscriber is
// true, a single-frame message may be a ZMTP 3.0 subscription.
func parseHeader(b []byte, subscriber bool, hdr *header) fault {
	if len(b) == 0 {
		return short
	}
	if b[0] == 0xff {
		return hdr.greeting(b)
	}
	h, bad := parseFrame(b)
	if bad != ok {
		return bad
	}
	hdr.size = h.head + h.size
	hdr.body = h.head
	hdr.more = h.flags&flagMore != 0
	look := b[h.head:min(len(b), hdr.size)]
	if h.flags&flagCommand != 0 {
		return hdr.command(look, &h)
	}
	hdr.name = Message
	switch {
	case hdr.more:
		hdr.topic = h.head
		hdr.topicLen = h.size
		hdr.body = hdr.size
	case subscriber && h.size > 0:
		if len(look) == 0 {
			return short
		}
		switch look[0] {
		case 0:
			hdr.name = Cancel
		case 1:
			hdr.name = Subscribe
		default:
			return ok
		}
		hdr.topic = h.head + 1
		hdr.topicLen = h.size - 1
		hdr.body = hdr.size
	default:
		return ok
	}
	return hdr.needTopic(len(b))
}

// needTopic returns short unless the first n bytes of the message include the part of the topic that is hashed.
func (hdr *header) needTopic(n int) fault {
	if n < hdr.topic+min(hdr.topicLen, parsers.MaxKeyEvent) {
		return short
	}
	return ok
}

// command reads a command's body, which is a length-prefixed name followed by data.
func (hdr *header) command(b []byte, h *frame) fault {
	hdr.name = Command
	if h.size < 2 {
		return faultCommand
	}
	if len(b) == 0 {
		return short
	}
	n := int(b[0])
	if n == 0 || n > maxName || n >= h.size {
		return faultCommand
	}
	for _, c := range b[1:min(len(b), 1+n)] {
		if c <= ' ' || c >= 0x7f {
			return faultCommand
		}
	}
	if len(b) < 1+n {
		return short
	}
	hdr.name = commandName(b[1 : 1+n])
	hdr.body = h.head + 1 + n
	switch hdr.name {
	case Subscribe, Cancel, Join, Leave:
		hdr.topic = hdr.body
		hdr.topicLen = h.size - 1 - n
		hdr.body = hdr.size
		return hdr.needTopic(h.head + len(b))
	case Ready, Initiate:
		if len(b) < min(h.size, maxLook) {
			return short
		}
		hdr.subscriber = subscribes(b[1+n : min(h.size, maxLook)])
	}
	return ok
}

// subscribes reports whether handshake metadata gives the Socket-Type as SUB or XSUB.
func subscribes(metadata []byte) bool {
	const property = "\x0bSocket-Type"
	i := bytes.Index(metadata, []byte(property))
	if i < 0 || len(metadata) < i+len(property)+4 {
		return false
	}
	value := metadata[i+len(property):]
	n := binary.BigEndian.Uint32(value)
	value = value[4:]
	if uint64(n) > uint64(len(value)) {
		return false
	}
	kind := string(value[:n])
	return kind == "SUB" || kind == "XSUB"
}

// greeting reads a greeting as far as its major version. It accepts 3 and above, because later versions must be
// able to fall back to 3.
func (hdr *header) greeting(b []byte) fault {
	hdr.name = Greeting
	hdr.size = greetingSize
	hdr.body = greetingSize
	switch {
	case len(b) < signatureSize:
		return short
	case b[signatureSize-1] != 0x7f:
		return faultSignature
	case len(b) == signatureSize:
		return short
	case b[signatureSize] < 3:
		return faultVersion
	}
	return ok
}
