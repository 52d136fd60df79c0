package mqtt

import "sheaf/parsers"

// A Scanner finds MQTT messages in one flow. It remembers topic aliases, and buffers at most maxHeader bytes of a
// header that is split across segments.
type Scanner = parsers.Cutter[framer, *framer]

// NewScanner returns a scanner at a message boundary.
func NewScanner(id parsers.ProtocolID) *Scanner {
	return parsers.NewCutter[framer](id, maxFront, resyncBudget)
}

// A framer implements parsers.Framer for MQTT.
type framer struct {
	parsers.Sized
	version uint8 // 3, 4, 5, or 0 when unknown
	frozen  bool  // true while scanning retransmitted bytes, which must not change aliases
	aliases *aliases
}

// Begin implements parsers.Framer.
func (fr *framer) Begin(again bool) {
	if fr.frozen = again; !again && fr.aliases != nil {
		fr.aliases.turn++
	}
}

// Front implements parsers.Framer.
func (fr *framer) Front(b []byte, whole *parsers.Span) parsers.Outcome {
	var f front
	bad := parseFront(b, fr.version, &f)
	t := &traits[f.name&15]
	whole.Name = uint8(f.name)
	whole.Class = t.class
	switch bad {
	case ok:
	case short:
		return parsers.NeedMore
	default:
		return parsers.Invalid
	}
	whole.Len = f.size
	whole.Body = f.body
	if f.id > 0 {
		whole.AddHole(f.id, 2, parsers.HoleBig, t.counter, 1)
	}
	if f.version != 0 {
		fr.version = f.version
	}
	var topic []byte
	if f.name == PUBLISH {
		topic = b[f.topicAt:min(f.topicAt+f.topicLen, len(b))]
		if f.alias != 0 {
			fr.alias(topic, &f, whole)
			return parsers.Complete
		}
	} else if f.name == CONNECT {
		fr.aliases = nil // Aliases last only as long as the connection [MQTT-3.3.2-7].
	}
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, f.topicLen)
	if len(topic) == f.topicLen {
		whole.Event = topic
	}
	return parsers.Complete
}

// alias sets the topic and key of a PUBLISH that has a topic alias. A non-empty topic defines the alias, and an
// empty one is looked up.
func (fr *framer) alias(topic []byte, f *front, whole *parsers.Span) {
	switch {
	case f.topicLen > 0:
		if !fr.frozen {
			if fr.aliases == nil {
				fr.aliases = &aliases{turn: 1}
			}
			fr.aliases.learn(f.alias, topic)
		}
		whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, f.topicLen)
		whole.Event = topic
		return
	case fr.aliases != nil:
		turn := fr.aliases.turn
		if fr.frozen {
			turn++ // Protect the topic during the next Scan too, when this span may still be in use.
		}
		topic = fr.aliases.find(f.alias, turn)
	}
	if len(topic) > 0 {
		whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, len(topic))
		whole.Event = topic
		return
	}
	number := [3]byte{0, byte(f.alias >> 8), byte(f.alias)} // No real topic starts with 0, so this cannot collide.
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, number[:], len(number))
}

// Resync implements parsers.Framer.
func (fr *framer) Resync(p []byte, begin bool, budget int) (n, left int) {
	n = resync(p, fr.version, begin, &budget)
	return n, budget
}
