package aggregate

import (
	"fmt"
	"slices"
	"testing"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/frametrace"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
)

// A message counts once under its topic, wherever TLS records or TCP segments split it.
func TestSplitTopicIsCounted(t *testing.T) {
	const topics, rounds = 3, 4
	var stream []byte
	for i := range topics * rounds {
		stream = append(stream, codectest.Publish(fmt.Sprint("plant/line-", i%topics), "21.5", 0)...)
	}
	for size := 1; size < 30; size++ {
		for _, split := range []struct{ record, segment int }{{size, 1400}, {len(stream), size + seal.HeadLen}} {
			l, conns := fanout(t, seal.AES128GCM13, 1)
			l.say(conns, "The protocol is recognised by this message.")
			for content := range slices.Chunk(stream, split.record) {
				conns[0].Data(sealtest.Server, content)
			}
			for _, s := range conns[0].Segments(false, false) {
				for s.Payload = range slices.Chunk(s.Payload, split.segment) {
					l.send(0, s)
					s.Seq += uint32(len(s.Payload))
				}
			}
			l.settle(l.time)
			registry, got := l.ends[1].Merger.cfg.Registry, map[string]uint64{}
			for key, e := range l.ends[1].Merger.Stats().Messages {
				if registry.MessageName(key.Protocol, key.Name) == "PUBLISH" && e.Messages > 0 {
					got[key.Event] = e.Messages
				}
			}
			if want := "map[plant/7:1 plant/line-0:4 plant/line-1:4 plant/line-2:4]"; fmt.Sprint(got) != want {
				t.Fatalf("%+v: counted %v, want %s", split, got, want)
			}
		}
	}
}

// The second record looks like a PUBLISH, whose topic is the password.
func TestResentRecordOfALoginIsNoTopic(t *testing.T) {
	l, conns := fanout(t, seal.AES128GCM13, 1)
	conns[0].Data(sealtest.Client, []byte("\x10\x31\x00\x04MQTT\x04\xc2\x00\x3c\x00\x05meter\x00\x08sensor"))
	l.pass(0, conns[0].Segments(false, false))
	conns[0].Data(sealtest.Client, []byte("02\x00\x14made-up-word-of-mine"))
	second := conns[0].Segments(false, false)
	l.pass(0, second)
	l.pass(0, second)
	l.settle(l.time)
	merger, publishes := &l.ends[sealtest.Client].Merger, 0
	for key := range merger.Stats().Messages {
		if key.Event != "" {
			t.Errorf("%q is listed as a topic", key.Event)
		}
		if merger.cfg.Registry.MessageName(key.Protocol, key.Name) == "PUBLISH" {
			publishes++
		}
	}
	if publishes != 1 {
		t.Errorf("%d rows count a PUBLISH, so the resent record was not taken for one", publishes)
	}
}

// Whoever prints a trace needs the topic to hide the bodies that hold credentials.
func TestTraceHasTheTopicOfAResentMessage(t *testing.T) {
	const topic = "$CONTROL/dynamic-security/v1"
	m := newMerger(t, Config{})
	m.trace = &mergeTrace{frame: new(frametrace.Frame), topics: map[*codec.Span]topicNames{}}
	for i := range 2 {
		add(t, m, 0, segment{Flags: 0x18, Payload: codectest.Publish(topic, "a password", 0)}.Packet())
		m.Flush(nil, 0, FlushEnd)
		if got := m.trace.frame.Advice[i][0].Topic; got != topic {
			t.Errorf("transmission %d has the topic %q", i+1, got)
		}
	}
}
