package status

import (
	"encoding/json"
	"testing"
)

func TestSummaryNamesThePresentReason(t *testing.T) {
	c := SplitCounters{PingsAnswered: 40, PingsAssumed: 2, CrossedTLS: 900, CrossedPayload: 30, CrossedFirst: 6}
	for _, want := range []struct {
		growth  map[string]uint64
		reason  string
		hasCure bool
	}{
		{map[string]uint64{"crossed_tls": 9, "crossed_payload": 8}, "tls", true},
		{map[string]uint64{"crossed_payload": 6, "crossed_first": 6}, "payload", true},
		{map[string]uint64{"crossed_first": 1}, "first", false},
		{nil, "tls", false},
	} {
		k := c.Summarise(want.growth)
		if k.Local != 42 || k.Crossed != 936 || k.Reason != want.reason || (k.Cure != "") != want.hasCure || k.IsRecent != (want.growth != nil) {
			t.Errorf("got %+v, want 42 local, 936 crossed and %+v", k, want)
		}
	}
}

func TestCrossingsHaveTheirNamesInJSON(t *testing.T) {
	for i, x := range new(SplitCounters).Crossings() {
		var c SplitCounters
		if err := json.Unmarshal([]byte(`{"`+x.Name()+`":7}`), &c); err != nil {
			t.Fatal(err)
		}
		if got, sum := c.Crossings()[i].Count, c.Summarise(nil).Crossed; got != 7 || sum != 7 {
			t.Errorf("with %s = 7, the reason has %d and all have %d, want 7 each", x.Name(), got, sum)
		}
	}
}
