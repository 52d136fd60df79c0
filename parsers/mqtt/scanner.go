package mqtt

import "sheaf/parsers"

// A Scanner finds MQTT messages in one flow. It remembers topic aliases, and buffers at most maxHeader bytes of a
// header that is split across segments.
type Scanner = parsers.Cutter[framer, *framer]

// NewScanner returns a scanner at a message boundary.
func NewScanner(id parsers.ProtocolID) *Scanner {
	return parsers.NewCutter[framer](id, maxHeader, resyncBudget)
}

// A framer implements parsers.Framer for MQTT.
type framer struct {
	parsers.Sized
	version    uint8 // 3, 4, 5, or 0 when unknown
	rescanning bool  // true while scanning retransmitted bytes, which must not change aliases
	aliases    *aliases
}

// Begin implements parsers.Framer.
func (fr *framer) Begin(rescan bool) {
	fr.rescanning = rescan
	if !rescan && fr.aliases != nil {
		fr.aliases.generation++
	}
}

// Front implements parsers.Framer.
func (fr *framer) Front(b []byte, whole *parsers.Span) parsers.Outcome {
	var hdr header
	bad := parseHeader(b, fr.version, &hdr)
	t := &traits[hdr.name&15]
	whole.Name = uint8(hdr.name)
	whole.Class = t.class
	switch bad {
	case ok:
	case short:
		return parsers.NeedMore
	default:
		return parsers.Invalid
	}
	whole.Len = hdr.size
	whole.Body = hdr.body
	if hdr.id > 0 {
		whole.AddHole(hdr.id, 2, parsers.HoleBig, t.counter, 1)
	}
	if hdr.version != 0 {
		fr.version = hdr.version
	}
	var topic []byte
	if hdr.name == PUBLISH {
		whole.Retained = b[0]&flagRetain != 0
		topic = b[hdr.topicAt:min(hdr.topicAt+hdr.topicLen, len(b))]
		if hdr.alias != 0 {
			fr.alias(topic, &hdr, whole)
			return parsers.Complete
		}
		if hdr.mayHideAlias && hdr.topicLen > 0 {
			fr.aliases = nil // The message may have given its topic to any of the aliases.
		}
	} else if hdr.name == CONNECT {
		fr.aliases = nil // Aliases last only as long as the connection [MQTT-3.3.2-7].
	}
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, hdr.topicLen)
	if len(topic) == hdr.topicLen {
		whole.Event = topic
	}
	return parsers.Complete
}

// alias sets the topic and key of a PUBLISH that has a topic alias. A non-empty topic defines the alias, and an
// empty one is looked up.
func (fr *framer) alias(topic []byte, hdr *header, whole *parsers.Span) {
	switch {
	case hdr.topicLen > 0:
		if !fr.rescanning {
			if fr.aliases == nil {
				fr.aliases = &aliases{generation: 1}
			}
			fr.aliases.learn(hdr.alias, topic)
		}
		whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, hdr.topicLen)
		whole.Event = topic
		return
	case fr.aliases != nil:
		generation := fr.aliases.generation
		if fr.rescanning {
			generation++ // Protect the topic during the next Scan too, when this span may still be in use.
		}
		topic = fr.aliases.find(hdr.alias, generation)
	}
	if len(topic) > 0 {
		whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, len(topic))
		whole.Event = topic
		return
	}
	number := [3]byte{0, byte(hdr.alias >> 8), byte(hdr.alias)} // No real topic starts with 0, so this cannot collide.
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, number[:], len(number))
}

// Resync implements parsers.Framer.
func (fr *framer) Resync(p []byte, begin bool, budget int) (n, left int) {
	n = resync(p, fr.version, begin, &budget)
	return n, budget
}
