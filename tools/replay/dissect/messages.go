//go:build !slim

package dissect

import (
	"errors"
	"slices"

	"sheaf/parsers"
)

// maxLayers is the number of layers after which no further header or message is begun. The remaining bytes then
// count as payload.
const maxLayers = 64

// A Hint is what a scanner has found out about one message.
type Hint struct {
	Type string
	Body int // Body is the length of its body.
}

// Title returns the name that a protocol's layers have, given its name in a parsers.Registry. It returns Payload if
// the protocol has no layer.
func Title(protocol string) string {
	p, ok := protocols[protocol]
	switch {
	case !ok:
		return Payload
	case p.inner != "":
		return Title(p.inner) + " over " + p.layer.String()
	}
	return p.layer.String()
}

// Messages dissects a payload that begins with a message. protocol is a name in a parsers.Registry. The result may
// borrow the payload.
//
// Some messages can be read in two ways, depending on the version or the sender of their connection. Messages
// takes the reading that decodes without an error and fits most of the hints.
func Messages(protocol string, payload []byte, hints []Hint) []Layer {
	p, ok := protocols[protocol]
	if !ok {
		return appendPayload(nil, payload)
	}
	var best reading
	for i, decode := range p.decoders {
		r := reading{protocol: protocol, hints: hints}
		r.read(p, decode, payload)
		if i == 0 || r.score > best.score {
			best = r
		}
	}
	return best.layers
}

// IsWhole reports whether a payload consists of complete and valid messages of a protocol.
func IsWhole(protocol string, payload []byte) bool {
	p := protocols[protocol]
	return slices.ContainsFunc(p.decoders, func(decode decoder) bool {
		var inner []byte
		for rest := payload; len(rest) > 0; {
			m, err := decode(rest)
			if err != nil {
				return false
			}
			inner = append(inner, m.unmasked...)
			rest = rest[m.length:]
		}
		return p.inner == "" || IsWhole(p.inner, inner)
	})
}

// A reading is the result of one of a protocol's decoders.
type reading struct {
	protocol string
	hints    []Hint
	layers   []Layer
	score    int // score counts the messages that fit a hint, less one for malformed bytes.
}

// read appends the layers of all messages in data.
func (r *reading) read(p protocol, decode decoder, data []byte) {
	for len(data) > 0 && len(r.layers) < maxLayers {
		m, err := decode(data)
		if err != nil {
			r.fail(p, data, err)
			return
		}
		m.Name = p.layer.String()
		m.Data = slices.Concat(data[:m.body.from], data[m.body.to:m.length])
		r.layers = append(r.layers, m.Layer)
		body := data[m.body.from:m.body.to]
		if m.unmasked != nil {
			body = m.unmasked
		}
		r.readBody(p, &m, body)
		data = data[m.length:]
	}
	r.layers = appendPayload(r.layers, data)
}

// readBody appends the layers of a message's body, which may hold the messages of another protocol.
func (r *reading) readBody(p protocol, m *message, body []byte) {
	if slices.Contains(r.hints, Hint{m.Summary, len(body)}) {
		r.score++
	}
	switch {
	case len(body) == 0:
	case p.inner != "" && m.carriesInner:
		r.layers = append(r.layers, Messages(p.inner, body, r.hints)...)
	default:
		r.layers = append(r.layers, Layer{Name: Body, Data: body, Published: IsPublishing(r.protocol, m.Summary)})
	}
}

// fail appends a layer for the bytes that could not be decoded.
func (r *reading) fail(p protocol, data []byte, err error) {
	l := Layer{Name: p.layer.String(), Summary: "(continues in a later packet)", Data: data}
	if !errors.Is(err, parsers.ErrCut) {
		l.Summary = "not decoded: " + err.Error()
		r.score--
	}
	r.layers = append(r.layers, l)
}

// appendPayload appends a layer for bytes that are not dissected, if there are any.
func appendPayload(layers []Layer, data []byte) []Layer {
	if len(data) == 0 {
		return layers
	}
	return append(layers, Layer{Name: Payload, Data: data})
}
