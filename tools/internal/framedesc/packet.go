//go:build !slim

package framedesc

import (
	"net/netip"
	"slices"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/frametrace"
	"sheaf/parsers"
	"sheaf/tools/replay"
	"sheaf/tools/replay/dissect"
)

// A disclosure says which text of a packet's layers is shown.
type disclosure uint8

const (
	onlyTypes       disclosure = iota // No text from the packet is shown.
	noBodies                          // Topics and fields are shown.
	publishedBodies                   // So are the bodies that carry an application's data.
	allBodies
)

// disclosure returns how much the layers of a group with these messages may show. A layer sees only one packet, and
// can take a piece of a login for a message, so it must not show what the messages hide.
func (d *Describer) disclosure(messages []Message) disclosure {
	switch {
	case d.AllBytes:
		return allBodies
	case slices.ContainsFunc(messages, func(m Message) bool { return m.isDoubtful && m.Type != "" }):
		return onlyTypes
	case slices.ContainsFunc(messages, func(m Message) bool { return m.mayBeLogin }):
		return noBodies
	case slices.ContainsFunc(messages, func(m Message) bool { return m.Body != "" }):
		return publishedBodies
	}
	return noBodies
}

// packets dissects the members of the i-th group of the current frame. numbers begins with their positions in the
// capture.
func (d *Describer) packets(i int, messages []Message, numbers []int) []Packet {
	members := d.received[i].members
	show := d.disclosure(messages)
	packets := make([]Packet, len(members))
	for k := range members {
		packets[k] = d.packet(i, &members[k], show)
		packets[k].Number = numbers[k]
	}
	return packets
}

func (d *Describer) packet(i int, m *member, show disclosure) Packet {
	r := &d.received[i]
	p := Packet{Bytes: len(m.packet)}
	if r.kind != codec.Verbatim {
		p.From, p.To = endpoint(m.key.SrcAddr(), m.key.SrcPort), endpoint(m.key.DstAddr(), m.key.DstPort)
	}
	headers, payload := dissect.Headers(m.packet)
	p.add(headers, noBodies, false)
	switch {
	case len(m.packet)-len(payload) != m.headers: // The codec has taken other bytes for the payload.
		p.add(dissect.Messages("", payload, nil), show, false)
	case r.opened:
		p.add(d.records(payload), show, false)
		p.add(d.messages(i, m, d.trace.Groups[i].Data), show, true)
	default:
		p.add(d.messages(i, m, []frametrace.Extent{{To: len(m.payload)}}), show, false)
	}
	return p
}

// records dissects the TLS records of a payload that the gateways have decrypted. Its spans describe the plaintext,
// so they do not say whether it begins with a record.
func (d *Describer) records(payload []byte) []dissect.Layer {
	const protocol = "tls"
	id, _ := d.Registry.Lookup(protocol)
	if d.Registry.Protocol(id).Probe(payload) == parsers.None {
		return laterPart(protocol, payload)
	}
	return dissect.Messages(protocol, payload, nil)
}

// laterPart returns the layer for bytes that begin inside a message or record.
func laterPart(protocol string, data []byte) []dissect.Layer {
	return []dissect.Layer{{Name: dissect.Title(protocol), Summary: "(continued from an earlier packet)", Data: data}}
}

func endpoint(addr netip.Addr, port uint16) string {
	if port == 0 {
		return addr.String()
	}
	return netip.AddrPortFrom(addr, port).String()
}

// add appends dissected layers to a packet.
func (p *Packet) add(layers []dissect.Layer, show disclosure, decrypted bool) {
	for _, l := range layers {
		if show == onlyTypes {
			l.Topic = nil
			l.Fields = nil
		}
		out := Layer{Name: l.Name, Bytes: len(l.Data), Summary: l.Summary, Topic: text(l.Topic), Decrypted: decrypted}
		isShown := show == allBodies || (show == publishedBodies && l.Published)
		if l.Name == dissect.Body && isShown {
			out.Summary = text(l.Data)
		}
		for _, f := range l.Fields {
			out.Fields = append(out.Fields, Field{f.Name, replay.EventText(f.Value)})
		}
		p.Layers = append(p.Layers, out)
	}
}

// A run is a part of a payload that is dissected in one piece, because its spans have the same protocol.
type run struct {
	protocol  parsers.ProtocolID
	continued bool // continued is set if it is the rest of a message from an earlier packet.
	data      []byte
	hints     []dissect.Hint
}

// messages dissects the given parts of a member's payload. The spans of the i-th group say where the messages are.
func (d *Describer) messages(i int, m *member, parts []frametrace.Extent) (layers []dissect.Layer) {
	for _, r := range d.runs(i, m, parts) {
		protocol := d.Registry.Name(r.protocol)
		if r.continued {
			layers = append(layers, laterPart(protocol, r.data)...)
		} else {
			layers = append(layers, dissect.Messages(protocol, r.data, r.hints)...)
		}
	}
	return layers
}

func (d *Describer) runs(i int, m *member, parts []frametrace.Extent) (runs []run) {
	from := 0
	for k, a := range d.trace.Advice[i] {
		span := frametrace.Extent{From: from, To: from + m.spans[k]}
		from = span.To
		data := within(m.payload, span, parts)
		if len(data) == 0 {
			continue
		}
		id := parsers.ProtocolID(a.Protocol)
		last := len(runs) - 1
		if last < 0 || runs[last].protocol != id || (runs[last].continued && !a.Continued) {
			runs = append(runs, run{protocol: id, continued: a.Continued})
			last++
		}
		hint := dissect.Hint{Type: d.Registry.MessageName(id, a.Name), Body: len(d.received[i].bodies[k]) - a.Header}
		runs[last].data = append(runs[last].data, data...)
		runs[last].hints = append(runs[last].hints, hint)
	}
	return runs
}

// within returns the bytes of a span that lie in any of the parts.
func within(payload []byte, span frametrace.Extent, parts []frametrace.Extent) (data []byte) {
	for _, part := range parts {
		if from, to := max(span.From, part.From), min(span.To, part.To); from < to {
			data = append(data, payload[from:to]...)
		}
	}
	return data
}
