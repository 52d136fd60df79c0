//go:build !slim

package framedesc

import (
	"cmp"
	"fmt"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/frametrace"
	"sheaf/parsers/ip"
	"sheaf/tools/replay/dissect"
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
	r := &d.received[i]
	t := &d.trace.Groups[i]
	advice := d.trace.Advice[i]
	before := costs.shown
	g := Group{
		Packets: r.packets, BytesIn: r.bytes,
		Shared: Shared{
			Cost: costs.add(t.Shape), Headers: r.headers(), Flags: dissect.Flags(r.flags),
			Decrypted: r.opened, KeyBytes: r.keyBytes,
			IsTCP: r.kind.TCP(),
		},
		Messages:    make([]Message, len(t.Spans)),
		Addresses:   Addresses{Cost: costs.add(t.Members), Listed: t.Listed, List: lists[t.List], New: t.New},
		Differences: []Difference{},
	}
	for k, s := range t.Spans {
		m := d.message(&advice[k], r.bodies[k], r.guesses[k])
		m.Cost = costs.add(s.Cost)
		m.Coding = codings[s.Coding]
		m.BodyCost = min(costs.body(&s, &advice[k], m.Bytes), m.Cost)
		g.Messages[k] = m
	}
	for _, c := range t.Columns {
		if c.Cost == (frametrace.Cost{}) { // No packet of the group has this field.
			continue
		}
		g.Differences = append(g.Differences, Difference{
			Cost:      costs.add(c.Cost),
			Field:     cmp.Or(fieldNames[c.Name], c.Name),
			Predicted: c.Bits < 1 && c.Literals == 0,
		})
	}
	g.Cost = round(costs.shown - before)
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
