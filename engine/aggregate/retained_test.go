package aggregate

import (
	"slices"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
)

func TestRetainedMessagesKeepTheirOrder(t *testing.T) {
	type message struct{ topic, value string }
	onOffOn := []message{{"a", "on"}, {"a", "off"}, {"a", "on"}}
	for name, test := range map[string]struct {
		messages        []message
		isRetained      bool
		isFromTheBroker bool
		want            []byte // want has the clients in the order of the decoded packets.
	}{
		"retained":           {onOffOn, true, false, []byte{0, 1, 2}},
		"not retained":       {onOffOn, false, false, []byte{0, 2, 1}},
		"a broker's copies":  {onOffOn, true, true, []byte{0, 2, 1}},
		"an unrelated topic": {[]message{{"a", "on"}, {"b", "off"}, {"a", "on"}}, true, false, []byte{0, 2, 1}},
	} {
		p := newPair(t, Config{})
		for client, m := range test.messages {
			payload := codectest.Publish(m.topic, m.value, 0)
			payload[0] |= byte(b2i(test.isRetained))
			s := segment{Client: client, Down: test.isFromTheBroker, Flags: 0x18, Payload: payload}
			add(t, &p.ends[0].Merger, 0, s.Packet())
		}
		packets, _, err := p.ends[1].Expander.Expand(p.ends[0].Merger.Flush(nil, 0, FlushEnd))
		if err != nil {
			t.Fatal(err)
		}

		const sourceEnd, destinationEnd = 15, 19
		clientAt := []int{sourceEnd, destinationEnd}[b2i(test.isFromTheBroker)]
		var got []byte
		for _, packet := range packets {
			got = append(got, packet[clientAt])
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: the clients come in the order %v, want %v", name, got, test.want)
		}
	}
}
