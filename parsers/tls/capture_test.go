package tls_test

import (
	"maps"
	"path/filepath"
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/parsertest"
	"sheaf/parsers/tls"
)

// TestCaptures checks that TLS is found in exactly two of the captures from other projects. Both start in the
// middle of a connection, on an unknown port.
func TestCaptures(t *testing.T) {
	reg := parsers.NewRegistry(tls.Protocol())
	want := map[string]map[string]int{
		"amqp10-qpid-hello.pcapng":           {"application_data": 4},
		"mqtt-suricata-missing-connect.pcap": {"application_data": 11},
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
