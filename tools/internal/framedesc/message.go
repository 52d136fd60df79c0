//go:build !slim

package framedesc

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/frametrace"
	"sheaf/parsers"
	"sheaf/tools/replay"
	"sheaf/tools/replay/dissect"
)

// message describes a span of a group, without its cost and coding. shared has the bytes that all members have.
// isGuess is set if the scanner has guessed where the message begins.
func (d *Describer) message(a *frametrace.Advice, shared []byte, isGuess bool) Message {
	id := parsers.ProtocolID(a.Protocol)
	topic := d.topic(a, isGuess)
	body := shared[a.Header:]
	m := Message{
		Protocol:   d.Registry.Name(id),
		Type:       d.Registry.MessageName(id, a.Name),
		Continued:  a.Continued,
		Bytes:      len(shared),
		Similar:    cmp.Or(criteria[a.Similar], a.Similar),
		RawTopic:   topic.name,
		OtherTopic: topic.other,
		Identifies: a.Identifies,
		BodyBytes:  len(body),
		isDoubtful: isGuess && !topic.isConfirmed,
	}
	if a.Similar == codec.HitEvent.String() && topic.name == "" {
		m.Similar = criteria[codec.HitName.String()]
	}
	if d.AllBytes || !m.isDoubtful {
		m.Topic = replay.EventText(topic.name)
	}
	isPublishing := dissect.IsPublishing(m.Protocol, m.Type)
	m.mayBeLogin = isPublishing && dissect.MayBeLoginTopic(m.Protocol, topic.name)
	hasBody := isPublishing || topic.name != "" || slices.Contains(d.Registry.Protocol(id).Content, a.Name)
	switch {
	case a.Encrypted:
	case d.AllBytes && hasBody:
		m.Body = wholeText(body)
	case d.AllBytes:
		m.Body = wholeText(shared)
	case isPublishing && !m.isDoubtful && !m.mayBeLogin:
		m.Body = text(body)
	default:
		m.Hidden = len(body) > 0 || m.isDoubtful
	}
	return m
}

// A topic is what a Describer remembers about the spans that have the same key.
type topic struct {
	name  string
	other string // other is the second name of the latest message, or empty.
	// isConfirmed is set once the name has come in a message whose start was not guessed.
	isConfirmed bool
}

// topic returns the topic of a span's message. Only one span of a message names it.
func (d *Describer) topic(a *frametrace.Advice, isGuess bool) topic {
	t, isKnown := d.topics[a.Key]
	if a.Topic == "" {
		if a.Continued {
			return t
		}
		return topic{}
	}
	if (!isKnown && len(d.topics) >= maxTopics) || d.topics == nil {
		d.topics = make(map[uint64]topic)
	}
	t.name = a.Topic
	t.other = a.OtherTopic
	t.isConfirmed = t.isConfirmed || !isGuess
	// Only a bounded start is kept for the later spans, because a topic can fill a packet.
	kept := t
	kept.name = strings.Clone(t.name[:min(len(t.name), maxTopicBytes)])
	d.topics[a.Key] = kept
	return t
}

// text returns bytes from a packet as text of bounded length.
func text(b []byte) string { return replay.EventText(string(b)) }

// wholeText is like text, but leaves nothing out.
func wholeText(b []byte) string {
	var out []byte
	for len(b) > 0 {
		r, n := utf8.DecodeRune(b)
		if r == utf8.RuneError && n == 1 {
			out = fmt.Appendf(out, `\x%02x`, b[0])
		} else {
			out = append(out, b[:n]...)
		}
		b = b[n:]
	}
	return string(out)
}
