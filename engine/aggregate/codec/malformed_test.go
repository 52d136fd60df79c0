package codec

import (
	"slices"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/parsers/mqtt"
	"sheaf/parsers/parsertest"
)

// A piece is the payload of a client's segment, at an offset in its stream.
type piece struct {
	at      int
	payload []byte
}

// clientPackets returns the packets of a connection that a client opens to an MQTT broker.
func clientPackets(pieces []piece) []codectest.Captured {
	const first = 1000
	all := []codectest.Captured{{Data: codectest.Segment{Seq: first - 1, Flags: parsers.FlagSYN}.Packet()}}
	for i, p := range pieces {
		s := codectest.Segment{ID: uint16(i + 1), Seq: first + uint32(p.at), Ack: 1, Flags: parsers.FlagACK, Payload: p.payload}
		all = append(all, codectest.Captured{At: time.Duration(i+1) * time.Millisecond, Data: s.Packet()})
	}
	return all
}

// countPublishes returns how many PUBLISH messages the parsers find in a client's packets.
func countPublishes(t *testing.T, all []codectest.Captured) (n int) {
	segs := make([]parsers.Segment, len(all))
	for i, c := range all {
		if err := new(parsers.Decoder).Decode(c.Data, &segs[i]); err != nil {
			t.Fatal(err)
		}
	}
	registry := builtin.Registry()
	id, _ := registry.Lookup("mqtt")
	parsertest.Scan(t, registry, segs, func(_ *parsers.Segment, sp parsers.Span) {
		if sp.Protocol == id && sp.At == 0 && mqtt.Name(sp.Name) == mqtt.PUBLISH {
			n++
		}
	})
	return n
}

// Connections that break the rules of MQTT or TCP are rebuilt exactly, and their valid messages are still found.
func TestMalformedConnections(t *testing.T) {
	connect := []byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01c")
	publish, other := codectest.Publish("plant/a", "21.5", 1), codectest.Publish("plant/b", "99.9", 2)
	qos3 := slices.Clone(publish)
	qos3[0] |= 0x06
	c, n := len(connect), len(publish)
	for name, test := range map[string]struct {
		pieces    []piece
		publishes int
	}{
		"QoS 3":                     {[]piece{{0, connect}, {c, qos3}}, 0},
		"a message after QoS 3":     {[]piece{{0, connect}, {c, qos3}, {c + n, other}}, 1},
		"no CONNECT":                {[]piece{{0, publish}, {n, other}, {2 * n, publish}}, 3},
		"other bytes in its place":  {[]piece{{0, connect}, {c, publish}, {c, other}, {c + n, publish}}, 3},
		"an overlap that differs":   {[]piece{{0, connect}, {c, publish}, {c + n - 2, slices.Concat([]byte("XX"), other)}}, 2},
		"an overlap on either side": {[]piece{{0, connect}, {c + 4, []byte("XXXX")}, {c, publish}, {c + n, other}}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			all := clientPackets(test.pieces)
			replay(t, Config{}, all)
			replay(t, Config{Limits: small(2)}, all)
			if got := countPublishes(t, all); got != test.publishes {
				t.Errorf("%d PUBLISH messages, want %d", got, test.publishes)
			}
		})
	}
}
