//go:build !slim

package replay

import (
	"bytes"
	"strings"
	"testing"

	"sheaf/parsers/parsertest"
)

func TestDifferenceNamesTheLayer(t *testing.T) {
	const publish = "\x30\x0a\x00\x03a/bhello"
	sent := parsertest.TCPPacket(1883, publish)
	changed := func(at int) []byte {
		p := bytes.Clone(sent)
		p[at] ^= 1
		return p
	}
	for want, rebuilt := range map[string][]byte{
		"at byte 8; the layer that differs is IPv4":    changed(8),
		"at byte 24; the layer that differs is TCP":    changed(24),
		"; the layer that differs is MQTT":             changed(len(sent) - 6),
		"; the layer that differs is body":             changed(len(sent) - 1),
		"; the layers that differ are TCP, body":       parsertest.TCPPacket(1883, strings.Replace(publish, "h", "j", 1)),
		"; the layers that differ are IPv4, TCP, MQTT": parsertest.TCPPacket(1883, publish+"\xc0\x00"),
	} {
		r, err := New(config(0))
		if err != nil {
			t.Fatal(err)
		}
		f := r.sides.flow(sent)
		if err := r.merge(0, captured{f, 1, sent}); err != nil {
			t.Fatal(err)
		}
		if err := r.check(r.endOf(f), [][]byte{rebuilt}); err != nil || !strings.HasSuffix(r.Worst, want) {
			t.Errorf("got %q and %v, want %q at the end", r.Worst, err, want)
		}
	}
}
