package topics

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
)

// splitPacket builds a segment of split mode between a client and the given port of its broker.
func splitPacket(s codectest.Segment, port uint16) []byte {
	b := s.Packet()
	tcp := b[40:]
	if s.IPv6 {
		b[7] = 0
	} else {
		b[8], tcp = 0, b[20:]
		codectest.FixIP(b)
	}
	if !s.Down {
		tcp = tcp[2:]
	}
	binary.BigEndian.PutUint16(tcp, port)
	codectest.FixSum(b)
	return b
}

// wantOnlyMQTT checks that the counts hold so many MQTT messages, and nothing else.
func wantOnlyMQTT(t *testing.T, what string, counts map[aggregate.EventKey]*aggregate.EventStats, want uint64) {
	t.Helper()
	var got uint64
	for key, stats := range counts {
		if name := builtin.Registry().Name(key.Protocol); name != "mqtt" {
			t.Errorf("%s: %d bytes count as %s", what, stats.BytesIn, name)
		}
		got += stats.Messages
	}
	if got != want {
		t.Errorf("%s: %d messages, want %d", what, got, want)
	}
}

// A device whose TLS ends at its site only publishes, so its broker sends nothing but short answers.
func TestTerminatedConnectionCountsOnlyAsMQTT(t *testing.T) {
	const syn, ack, clientTLS, exchange = parsers.FlagSYN, parsers.FlagACK, parsers.FlagACK | 0x40, parsers.FlagACK | 0x80
	connect := []byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01a")
	for _, test := range []struct {
		port uint16
		ipv6 bool
		// isResumed is set if the epoch begins after the login.
		isResumed bool
	}{{port: 8883}, {port: 8883, ipv6: true}, {port: 8883, isResumed: true}, {port: 443}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			site, hub := newEnd(t, aggregate.Config{Interactive: true}), newEnd(t, aggregate.Config{Interactive: true})
			next := map[*end]uint32{site: 1, hub: 1}
			send := func(from, to *end, flags uint8, payload []byte) {
				s := codectest.Segment{Down: from == hub, IPv6: test.ipv6, Seq: next[from], Flags: flags, Payload: payload}
				switch flags {
				case ack:
					next[from] += uint32(len(payload))
				case clientTLS, exchange:
					s.Seq = 1 - uint32(len(payload))
				default:
					s.Seq = 0
				}
				from.send(t, to, splitPacket(s, test.port))
			}
			want := uint64(3)
			if !test.isResumed {
				send(site, hub, syn|0x40, nil)
				send(hub, site, syn|ack, nil)
				send(site, hub, exchange, bytes.Repeat([]byte{1}, 100))
				send(hub, site, exchange, bytes.Repeat([]byte{2}, 5000))
				send(site, hub, clientTLS, []byte("\x04mqtt"))
				send(site, hub, ack, connect)
				send(hub, site, ack, []byte{0x20, 2, 0, 0})
				want++
			}
			for id := range byte(3) {
				send(site, hub, ack, codectest.Publish("plant/line-1", "21.5", int(id+1)))
				send(hub, site, ack, []byte{0x40, 2, 0, id + 1})
			}
			wantOnlyMQTT(t, "sent by the site", site.Merger.Stats().Messages, want)
			wantOnlyMQTT(t, "sent by the hub", hub.Merger.Stats().Messages, want)
			received, _ := hub.counter.Snapshot()
			wantOnlyMQTT(t, "received by the hub", received, want)
			if test.port == 8883 { // The receiver parses each direction by itself, so it needs the port.
				received, _ = site.counter.Snapshot()
				wantOnlyMQTT(t, "received by the site", received, want)
			}
		})
	}
}
