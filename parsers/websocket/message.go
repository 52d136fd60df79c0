package websocket

import "sheaf/parsers"

// A Message is one parsed frame, or the HTTP upgrade request or response.
type Message struct {
	Name       Name
	Length     int    // total size in bytes
	Fin        bool   // the last frame of its message
	Compressed bool   // RSV1
	Masked     bool   // the payload is masked with Key
	Key        uint32 // the masking key; its first byte is the most significant
	Body       int    // offset of the payload; equal to Length for an HTTP upgrade
}

// Parse parses the frame or HTTP upgrade at the start of b and returns its size. The error is parsers.ErrCut if b
// ends too early, and otherwise a *parsers.Error.
func Parse(b []byte) (Message, int, error) {
	if len(b) > 0 && (b[0] == 'G' || b[0] == 'H') {
		var u upgrade
		if bad := parseUpgrade(b, &u); bad != ok {
			return Message{}, 0, bad.err()
		}
		return Message{Name: Upgrade, Length: u.size, Body: u.size}, u.size, nil
	}
	var h header
	if bad := parseHeader(b, &h); bad != ok {
		return Message{}, 0, bad.err()
	}
	n := h.size + h.len
	if n > len(b) {
		return Message{}, 0, parsers.ErrCut
	}
	return Message{
		Name: h.name, Length: n, Fin: h.fin, Compressed: h.compressed,
		Masked: h.masked, Key: h.key, Body: h.size,
	}, n, nil
}

// AppendPayload appends the unmasked payload to dst. frame must be the bytes that m was parsed from.
func (m *Message) AppendPayload(dst, frame []byte) []byte {
	if !m.Masked {
		return append(dst, frame[m.Body:m.Length]...)
	}
	return parsers.Mask(dst, frame[m.Body:m.Length], m.Key, 0)
}
