//go:build !slim

package parsertest

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/gopacket"

	"sheaf/parsers"
)

// LayerErrors checks that a gopacket layer returns the right errors for a truncated and a malformed message, and
// marks the first as truncated. Pass an empty cut for a datagram protocol, whose messages cannot be truncated.
func LayerErrors(t *testing.T, layer gopacket.LayerType, cut, malformed string) {
	t.Helper()
	if cut != "" {
		p := gopacket.NewPacket([]byte(cut), layer, gopacket.Default)
		if l := p.ErrorLayer(); l == nil || !errors.Is(l.Error(), parsers.ErrCut) || !p.Metadata().Truncated {
			t.Errorf("cut message: %v", p)
		}
	}
	p := gopacket.NewPacket([]byte(malformed), layer, gopacket.Default)
	if l := p.ErrorLayer(); l == nil || !errors.Is(l.Error(), parsers.ErrMalformed) {
		t.Errorf("malformed message: %v", p)
	}
}

// LayerParser checks that a DecodingLayerParser that reuses l consumes all of data, and finds the layer types in
// want. The last layer may be a gopacket.Payload.
func LayerParser[P parsers.DecodingLayer[L], L any](t TB, l P, data string, want ...gopacket.LayerType) {
	t.Helper()
	var payload gopacket.Payload
	var decoded []gopacket.LayerType
	if err := gopacket.NewDecodingLayerParser(want[0], l, &payload).DecodeLayers([]byte(data), &decoded); err != nil {
		t.Fatalf("decoding the layers: %v", err)
	}
	if !slices.Equal(decoded, want) || l.LayerType() != want[0] {
		t.Fatalf("decoded %v, the last %v, want %v", decoded, l.LayerType(), want)
	}
	if n := len(l.LayerPayload()) - len(payload); n != 0 {
		t.Fatalf("%d bytes are left", n)
	}
}
