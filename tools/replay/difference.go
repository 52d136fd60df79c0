package replay

import (
	"fmt"
	"strings"
)

// difference describes where two packets of a protocol differ.
func difference(sent, rebuilt []byte, protocol string) string {
	text := firstDifference(sent, rebuilt)
	switch layers := differingLayers(sent, rebuilt, protocol); len(layers) {
	case 0:
		return text
	case 1:
		return text + "; the layer that differs is " + layers[0]
	default:
		return text + "; the layers that differ are " + strings.Join(layers, ", ")
	}
}

func firstDifference(sent, rebuilt []byte) string {
	if len(sent) != len(rebuilt) {
		return fmt.Sprintf("%d bytes long, came out with %d", len(sent), len(rebuilt))
	}
	for i := range sent {
		if sent[i] != rebuilt[i] {
			return fmt.Sprintf("%d bytes long, came out with %#02x instead of %#02x at byte %d",
				len(sent), rebuilt[i], sent[i], i)
		}
	}
	return "came out the same"
}

// protocolOf returns the name of the protocol that an end has recognised in a packet's flow.
func (r *Replay) protocolOf(e *end, packet []byte) string {
	key := flowOf(packet)
	return r.registry().Name(e.codec.Merger.Protocol(&key))
}
