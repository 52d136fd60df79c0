//go:build !slim

// Package dissect divides a packet into its layers with gopacket, from the IP header down to the bodies of its
// messages, and describes each layer. Inspect shows the result, and replay uses it to say where two packets differ.
//
// A gopacket layer sees one packet. A message that crosses segments is therefore not dissected, and the caller must
// know the protocol. The codec's scanners follow whole flows, so both facts come from them.
package dissect

import (
	"bytes"
	"fmt"
	"slices"
)

// A Layer is one header, or the body of a message. The layers of a packet do not overlap.
type Layer struct {
	Name string // Name is the protocol, as gopacket calls it, or Body.
	// Summary has the addresses or ports of a header, or the type of a message. If the bytes could not be decoded,
	// it says why.
	Summary string
	Topic   []byte // Topic is borrowed like Data.
	Fields  []Field
	// Data has the layer's bytes, and may be borrowed from the packet. For a message, they are those before and
	// after its body.
	Data []byte
	// Published is set for the Body of a message whose type carries an application's data.
	Published bool
}

// A Field is a named value of a Layer. Its text may come from the packet, and may contain any bytes.
type Field struct{ Name, Value string }

// These are the names of the layers that are no protocol's header.
const (
	Body    = "body"    // Body is the body of a message.
	Payload = "payload" // Payload holds bytes that were not dissected.
)

// addNumber adds a numeric field.
func (l *Layer) addNumber[N ~uint8 | ~uint16 | ~uint32 | ~int](name string, n N) {
	l.Fields = append(l.Fields, Field{name, fmt.Sprintf("%d", n)})
}

// addText adds a field, unless its value is empty.
func (l *Layer) addText(name string, value []byte) {
	if len(value) > 0 {
		l.Fields = append(l.Fields, Field{name, string(value)})
	}
}

// Differing returns the names of the layers in which two packets differ, from the outermost. protocol is the name
// of their flow's protocol in a parsers.Registry. If a layer is of another kind in b, the result ends with it.
func Differing(a, b []byte, protocol string) (names []string) {
	all := func(packet []byte) []Layer {
		layers, payload := Headers(packet)
		return append(layers, Messages(protocol, payload, nil)...)
	}
	own := all(a)
	other := all(b)
	for i := range max(len(own), len(other)) {
		if i == len(own) {
			return appendNew(names, other[i].Name)
		}
		if i == len(other) || own[i].Name != other[i].Name {
			return appendNew(names, own[i].Name)
		}
		if !bytes.Equal(own[i].Data, other[i].Data) {
			names = appendNew(names, own[i].Name)
		}
	}
	return names
}

func appendNew(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}
