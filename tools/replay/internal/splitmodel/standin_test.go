package splitmodel

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"sheaf/parsers/mqtt"
)

// recordsOf encodes a flight such as "h300 c1 d53", whose letters stand for handshake, ChangeCipherSpec, alert and data.
func recordsOf(flight string) (b []byte) {
	const typeChangeCipherSpec = 20
	for field := range strings.FieldsSeq(flight) {
		var kind rune
		var length int
		_, _ = fmt.Sscanf(field, "%c%d", &kind, &length)
		b = append(b, byte(typeChangeCipherSpec+strings.IndexRune("cahd", kind)), 3, 3)
		b = append(binary.BigEndian.AppendUint16(b, uint16(length)), make([]byte, length)...)
	}
	return b
}

// describe names the MQTT packets in b, with the body sizes of messages.
func describe(b []byte) (names []string) {
	for len(b) > 0 {
		length, n := binary.Uvarint(b[1:])
		name := map[mqtt.Name]string{
			mqtt.CONNECT: "connect", mqtt.CONNACK: "connack", mqtt.PUBACK: "ack", mqtt.PINGREQ: "ping", mqtt.PINGRESP: "pong",
			mqtt.PUBLISH: fmt.Sprintf("qos%d:%d", b[0]>>1&3, 2+length),
		}[mqtt.Name(b[0]>>4)]
		names, b = append(names, name), b[1+n+int(length):]
	}
	return names
}

func TestStandIn(t *testing.T) {
	const (
		full13  = "h300 | h122 c1 d23 d2000 d281 d53 | "
		session = "connect connack qos1:100 ack ping pong"
	)
	// The flights alternate between the client and the server.
	for name, c := range map[string]struct{ flights, want string }{
		"1.3":                      {full13 + "c1 d53 d60 | d250 d250 d21 | d117 | d21 | d19 | d19", "signed " + session},
		"1.3 with SHA-384":         {"h300 | h122 d23 d900 d96 d69 | d69 | d250 | d60 | d21 | d117 | d21 | d19 | d19", "signed " + session},
		"1.3 with a retry":         {"h300 | h88 c1 | c1 " + full13 + "d53 d60 | d21", "signed connect connack"},
		"1.3 resumed":              {"h500 | h128 c1 d23 d53 d300 | c1 d53 d60 | d21 | d117 | d21 | d19 | d19", "resumed " + session},
		"1.3 with a certificate":   {full13 + "c1 d800 d96 d53 d60 | d900 d900 d21 | d117 | d21 | d19 | d19", "signed " + session},
		"1.3 without one":          {full13 + "c1 d25 d53 d60 | d21", "signed connect connack"},
		"1.3 with joined messages": {"h300 | h122 d2400 | d950 | d250 | d60 | d21 | d117 | d21 | d19 | d19", "signed " + session},
		"1.2":                      {"h200 | h90 h2000 h300 h4 | h37 c1 h40 | h190 c1 h40 | d60 | d28 | d124 | d28 | d26 | d26 | a26", "signed " + session},
		"1.2 with a certificate":   {"h200 | h2400 | h800 h37 h79 c1 h32 | c1 h32 | d60 | d20 | d116 | d20 | d18 | d18", "signed " + session},
		"1.2 resumed":              {"h400 | h90 c1 h40 | c1 h40 d60 | d28 | d124 | d28 | d26 | d26", "resumed " + session},
		"1.2 with CBC":             {"h200 | h2400 | h37 c1 h64 | c1 h64 | d80 | d48 | d144 | d48 | d48 | d48", "signed connect connack qos1:96 ack ping pong"},
		"1.3 under way":            {"d117 | d21 | d19 | d19 d67 | d21", "qos1:100 ack ping pong qos1:50 ack"},
		"GCM under way":            {"d26 | d26 | d124 | d28", "ping pong qos1:100 ack"},
		"ChaCha20 under way":       {"d18 | d18 | d116 | d20", "ping pong qos1:100 ack"},
		"short message":            {"d19 | d19 | d26", "ping pong qos1:9"},
		"no replies":               {"d117 d117 d317", "qos1:100 qos0:100 qos0:300"},
	} {
		for _, segmentSize := range []int{1, 7, 1 << 16} {
			s := newStandIn(newGuesser(Incompressible), c.flights[0] == 'h')
			var got []string
			for i, flight := range strings.Split(c.flights, "|") {
				var packets []byte
				for b := bytes.NewBuffer(recordsOf(flight)); b.Len() > 0; {
					packets = s.appendPackets(packets, 0, End(i%2), 0, b.Next(segmentSize))
				}
				if e := s.exchange; e != nil {
					got, s.exchange = append(got, map[bool]string{true: "signed", false: "resumed"}[len(e.answer) > 1]), nil
				}
				got = append(got, describe(packets)...)
			}
			if got := strings.Join(got, " "); got != c.want {
				t.Errorf("%s in segments of %d bytes: got %q, want %q", name, segmentSize, got, c.want)
			}
		}
	}
}

func TestTypicalStandInOfAHiddenProtocol(t *testing.T) {
	s := newStandIn(newGuesser(Typical), false)
	s.hidden = new(dialogue)
	const overhead = 17
	at := time.Minute
	for _, c := range []struct {
		pause time.Duration
		from  End
		size  int
		want  string
	}{
		{0, Site, maxKeepalive, "ping"},
		{0, Hub, maxKeepalive, "pong"},
		{0, Site, maxKeepalive + 1, "qos1:17"},
		{answerTime - 1, Hub, maxKeepalive, "ack"},
		{0, Site, 100, "qos1:100"},
		{0, Hub, 50, "ack qos0:50"},
		{0, Site, 100, "qos1:100"},
		{answerTime, Hub, 50, "qos1:50"},
	} {
		at += c.pause
		packets := s.appendPackets(nil, at, c.from, 0, recordsOf(fmt.Sprint("d", c.size+overhead)))
		if got := strings.Join(describe(packets), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestStandInCountsGaps(t *testing.T) {
	b := recordsOf("d117 d217 d317")
	for _, c := range []struct {
		from, to int
		want     string
	}{
		{10, 50, "qos1:100 qos0:200 qos0:300"},   // The gap lies within a record.
		{122, 344, "qos1:100 qos0:200 qos0:300"}, // It is a whole record.
		{124, 344, "qos1:100 qos0:200 qos0:300"}, // It begins within a header.
		{122, 244, "qos1:100 qos0:100 qos0:400"}, // It ends within a record, so the next header is missed.
	} {
		s := newStandIn(newGuesser(Typical), false)
		packets := s.appendPackets(s.appendPackets(nil, 0, Site, 0, b[:c.from]), 0, Site, c.to-c.from, b[c.to:])
		if got := strings.Join(describe(packets), " "); got != c.want {
			t.Errorf("without bytes %d to %d: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
	const maxRecord = 1<<14 + 2048
	if n := len(newStandIn(newGuesser(Typical), false).appendPackets(nil, 0, Site, 1<<30, nil)); n > maxRecord {
		t.Errorf("a long gap has become %d bytes", n)
	}
}

// Records of any length must become whole MQTT packets.
func FuzzStandIn(f *testing.F) {
	f.Add(recordsOf("h300 c1 h17 d0 d1 d8"), recordsOf("d0 d3 d7"), true, false)
	f.Add(recordsOf("d0 d17 d18 d24 d25"), []byte("no record"), false, false)
	f.Add(recordsOf("d0 d34 d25"), recordsOf("d34 d0"), false, true)
	f.Fuzz(func(t *testing.T, up, down []byte, hasHandshake, isHidden bool) {
		s := newStandIn(newGuesser(Typical), hasHandshake)
		if isHidden {
			s.hidden = new(dialogue)
		}
		for i, b := range [][]byte{up, down, up, down} {
			for _, name := range describe(s.appendPackets(nil, 0, End(i%2), i, b)) {
				if name == "" {
					t.Error("a packet has an unexpected type")
				}
			}
		}
	})
}
