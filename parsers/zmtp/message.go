package zmtp

import "sheaf/parsers"

// A Frame is one frame of a message.
type Frame struct {
	Flags    byte
	Off, Len int // the position of the frame's body, from the message's first byte
}

// Bytes returns the frame's body, borrowed from the message that it was parsed from.
func (f Frame) Bytes(message []byte) []byte { return message[f.Off : f.Off+f.Len] }

// A Unit is one parsed greeting, command or message.
type Unit struct {
	Name   Name
	Length int     // total size in bytes
	Frames []Frame // none for a greeting
}

// Parse parses the greeting, command or message at the start of b and returns its size. subscriber is true if the
// sender is a SUB or XSUB socket, whose messages are subscriptions in ZMTP 3.0. The error is parsers.ErrCut if b
// ends too early, and otherwise a *parsers.Error.
func Parse(b []byte, subscriber bool) (Unit, int, error) {
	var hdr header
	if bad := parseHeader(b, subscriber, &hdr); bad != ok {
		return Unit{}, 0, bad.err(0)
	}
	u := Unit{Name: hdr.name}
	if hdr.name == Greeting {
		if len(b) < hdr.size {
			return Unit{}, 0, parsers.ErrCut
		}
		u.Length = hdr.size
		return u, hdr.size, nil
	}
	at := 0
	for more := true; more; {
		h, bad := parseFrame(b[at:])
		if bad != ok {
			return Unit{}, 0, bad.err(at)
		}
		if h.size > len(b)-at-h.head {
			return Unit{}, 0, parsers.ErrCut
		}
		u.Frames = append(u.Frames, Frame{Flags: h.flags, Off: at + h.head, Len: h.size})
		at += h.head + h.size
		more = h.continues(len(u.Frames) == 1)
	}
	u.Length = at
	return u, at, nil
}

// continues reports whether more frames of the message follow this one. A command between the frames of a message,
// such as a libzmq heartbeat, does not end the message.
func (h *frame) continues(first bool) bool {
	return h.flags&flagMore != 0 || (!first && h.flags&flagCommand != 0)
}
