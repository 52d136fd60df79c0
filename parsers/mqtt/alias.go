package mqtt

import (
	"bytes"

	"sheaf/parsers"
)

// maxAliases is the highest topic alias that is remembered for a flow. Senders assign the low numbers first.
const maxAliases = 64

// aliases maps the topic aliases of an MQTT 5 sender to their topics (3.3.2.3.4).
type aliases struct {
	generation uint32  // counts the calls of Scan
	topics     []topic // by alias - 1
}

type topic struct {
	text []byte // owned, at most parsers.MaxKeyEvent bytes
	used uint32 // the last generation (call of Scan) in which a span borrowed text
}

// learn remembers a topic, which it copies.
func (a *aliases) learn(alias uint16, text []byte) {
	if alias == 0 || alias > maxAliases {
		return
	}
	for len(a.topics) < int(alias) {
		a.topics = append(a.topics, topic{})
	}
	switch t := &a.topics[alias-1]; {
	case len(text) > parsers.MaxKeyEvent:
		t.text = nil
	case bytes.Equal(t.text, text):
	case t.used == a.generation:
		t.text = bytes.Clone(text) // A span of the current Scan still borrows the old bytes.
	default:
		t.text = append(t.text[:0], text...)
	}
}

// find returns the topic of an alias, or nil if it is unknown. The bytes are not overwritten during the given
// generation (call of Scan).
func (a *aliases) find(alias uint16, generation uint32) []byte {
	if a == nil || alias == 0 || int(alias) > len(a.topics) {
		return nil
	}
	t := &a.topics[alias-1]
	t.used = generation
	return t.text
}

// Held returns the bytes that the aliases occupy.
func (f *framer) Held() (n int) {
	const entryBytes = 32
	if a := f.aliases; a != nil {
		n = (1 + cap(a.topics)) * entryBytes
		for i := range a.topics {
			n += cap(a.topics[i].text)
		}
	}
	return n
}
