//go:build !slim

package framedesc

import (
	"cmp"
	"fmt"
	"slices"

	"sheaf/engine/aggregate/codec"
	"sheaf/internal/base/frametrace"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/tools/internal/dissect"
	"sheaf/tools/replay"
)

var (
	codings = [...]string{
		frametrace.Repeated: Repeated, frametrace.Changed: Changed, frametrace.Modelled: Modelled,
		frametrace.Copied: Copied, frametrace.Literal: Literal,
	}
	lists      = [...]string{frametrace.Recipients: Recipients, frametrace.Owing: Owing}
	transports = map[uint8]string{ip.TCP: "TCP", ip.UDP: "UDP", ip.ICMP: "ICMP", ip.ICMPv6: "ICMPv6"}

	// fieldNames and criteria translate the codec's own terms.
	fieldNames = map[string]string{
		"layout": "constant header fields", "opaque options": "other options", "TSval": "timestamp",
		"TSecr": "echoed timestamp", "holes": "fields in the messages",
	}
	criteria = map[string]string{"event": "topic", "name": "type", "name+length": "type and length"}
)

// group describes the i-th group of the current frame.
func (d *Describer) group(i int, costs *meter) Group {
	r, t, advice := &d.received[i], &d.trace.Groups[i], d.trace.Advice[i]
	before := costs.shown
	g := Group{
		Packets: r.packets, BytesIn: r.bytes,
		Shared: Shared{
			Cost: costs.add(t.Shape), Headers: r.headers(), Flags: dissect.Flags(r.flags),
			Decrypted: r.opened, KeyBytes: r.keyBytes,
		},
		Messages:    make([]Message, len(t.Spans)),
		Addresses:   Addresses{Cost: costs.add(t.Members), Listed: t.Listed, List: lists[t.List], New: t.New},
		Differences: []Difference{},
	}
	for k, s := range t.Spans {
		m := d.message(&advice[k], r.bodies[k], r)
		m.Cost, m.Coding = costs.add(s.Cost), codings[s.Coding]
		g.Messages[k] = m
	}
	for _, c := range t.Columns {
		if c.Cost == (frametrace.Cost{}) { // No packet of the group has this field.
			continue
		}
		g.Differences = append(g.Differences, Difference{
			Cost: costs.add(c.Cost), Field: cmp.Or(fieldNames[c.Name], c.Name), Predicted: c.Bits < 1 && c.Literals == 0,
		})
	}
	g.Cost = round(costs.shown - before)
	for k := range r.members {
		g.Rebuilt = append(g.Rebuilt, d.packet(i, &r.members[k]))
	}
	return g
}

// headers names the kind of a group's packets.
func (r *received) headers() string {
	transport := transports[r.key.Proto]
	switch {
	case r.kind == codec.Verbatim:
		return Verbatim
	case r.kind.TCP():
		return fmt.Sprintf("TCP over IPv%d", r.key.Version)
	case r.packets == 1 && transport != "" && r.key.Proto != ip.TCP:
		return fmt.Sprintf("%s over IPv%d", transport, r.key.Version)
	}
	return fmt.Sprintf("IPv%d", r.key.Version) // The protocol belongs to each flow, and not to the group.
}

// message describes a span of a group, without its cost and coding. shared has the bytes that all members have.
func (d *Describer) message(a *frametrace.Advice, shared []byte, r *received) Message {
	id := parsers.ProtocolID(a.Protocol)
	m := Message{
		Protocol: d.Registry.Name(id), Type: d.Registry.MessageName(id, a.Name), Topic: d.topic(a),
		Continued: a.Continued, Bytes: len(shared), Similar: cmp.Or(criteria[a.Similar], a.Similar),
	}
	if a.Similar == codec.HitEvent.String() && m.Topic == "" {
		m.Similar = criteria[codec.HitName.String()]
	}
	isUnknown := id == parsers.Opaque && r.kind != codec.Verbatim
	hasContent := m.Topic != "" || slices.Contains(d.Registry.Protocol(id).Content, a.Name)
	if (isUnknown || hasContent) && !a.Encrypted {
		m.Body = text(shared[a.Header:])
	}
	return m
}

// topic returns the topic of a span's message. Only one span of a message names it.
func (d *Describer) topic(a *frametrace.Advice) string {
	if a.Topic == "" {
		if a.Continued {
			return d.topics[a.Key]
		}
		return ""
	}
	if _, known := d.topics[a.Key]; !known && len(d.topics) >= maxTopics || d.topics == nil {
		d.topics = make(map[uint64]string)
	}
	topic := replay.EventText(a.Topic)
	d.topics[a.Key] = topic
	return topic
}

// text returns bytes from a packet as text of bounded length.
func text(b []byte) string { return replay.EventText(string(b)) }
