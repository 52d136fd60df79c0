package aggregate

import (
	"fmt"
	"slices"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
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
