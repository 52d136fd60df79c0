package tls_test

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/parsertest"
	"sheaf/parsers/tls"
)

// TestCaptures checks that TLS is found in exactly one of the captures from other projects. It starts in the
// middle of a connection, on an unknown port.
func TestCaptures(t *testing.T) {
	reg := parsers.NewRegistry(tls.Protocol())
	want := map[string]map[string]int{
		"amqp10-qpid-hello.pcapng": {"application_data": 4},
	}
	for _, file := range parsertest.Captures(t) {
		found := map[string]int{}
		parsertest.Scan(t, reg, parsertest.Segments(t, file), func(_ *parsers.Segment, sp parsers.Span) {
			if sp.Protocol != parsers.Opaque && sp.At == 0 {
				found[tls.Name(sp.Name).String()]++
			}
		})
		if name := filepath.Base(file); !maps.Equal(found, want[name]) {
			t.Errorf("%s: found %v, want %v", name, found, want[name])
		}
	}
}

func TestFoundInTheMiddleOfAConnection(t *testing.T) {
	const records = 11
	record := "\x17\x03\x03\x00\x20" + strings.Repeat("\xa5", 0x20)
	segs := make([]parsers.Segment, records)
	for i := range segs {
		if err := new(parsers.Decoder).Decode(parsertest.TCPPacket(40001, record), &segs[i]); err != nil {
			t.Fatal(err)
		}
		segs[i].Seq += uint32(i * len(record))
	}
	found := 0
	parsertest.Scan(t, parsers.NewRegistry(tls.Protocol()), segs, func(_ *parsers.Segment, sp parsers.Span) {
		if sp.Protocol != parsers.Opaque && sp.At == 0 && tls.Name(sp.Name) == tls.ApplicationData {
			found++
		}
	})
	if found != records {
		t.Errorf("found %d of %d records", found, records)
	}
}
