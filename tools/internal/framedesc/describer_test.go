//go:build !slim

package framedesc

import (
	"math"
	"strconv"
	"strings"
	"testing"

	"sheaf/engine/aggregate/frametrace"
	"sheaf/parsers"
)

func TestRoundingErrorsDoNotAddUp(t *testing.T) {
	m := meter{literalCost: 0.5}
	sum := 0.0
	for range 1000 {
		sum += m.add(frametrace.Cost{Bits: 0.032, Literals: 2}) // Alone, these 1.004 bytes would be rounded down.
	}
	if math.Abs(sum-1004) > 0.001 {
		t.Errorf("the parts add up to %v bytes, want 1004", sum)
	}
	if got := round(-0.001); math.Signbit(got) {
		t.Errorf("got %v", got)
	}
}

func TestRememberedBytesOfATopicAreBounded(t *testing.T) {
	for _, n := range []int{maxTopicBytes, maxTopicBytes + 1} {
		var d Describer
		first := d.topic(&frametrace.Advice{Topic: strings.Repeat("a", n)}, false)
		later := d.topic(&frametrace.Advice{Continued: true}, false)
		if len(first.name) != n || len(later.name) != maxTopicBytes {
			t.Errorf("of %d bytes, the first span has %d and a later one %d", n, len(first.name), len(later.name))
		}
	}
}

func TestFollowedFlowsAreBounded(t *testing.T) {
	var b boundaries
	isGuess := func(flow int) bool {
		seg := parsers.Segment{Key: parsers.FlowKey{SrcPort: uint16(flow), DstPort: uint16(flow >> 16)}}
		return b.follow(&seg, []frametrace.Advice{{Protocol: 1}}, func() bool { return false })[0]
	}
	for flow := range maxFlows {
		isGuess(flow)
	}
	if isGuess(0) || len(b.flows) != maxFlows {
		t.Errorf("at the bound, the first of %d flows must be known", len(b.flows))
	}
	isGuess(maxFlows)
	if len(b.flows) != 1 || !isGuess(0) {
		t.Errorf("past the bound, a forgotten flow must be in doubt; %d flows are kept", len(b.flows))
	}
	if isGuess(0) {
		t.Error("the flow's next message has not ended the doubt")
	}
}

func TestRememberedTopicsAreBounded(t *testing.T) {
	var d Describer
	begin := func(key uint64) { d.topic(&frametrace.Advice{Key: key, Topic: strconv.FormatUint(key, 10)}, false) }
	later := func(key uint64) string { return d.topic(&frametrace.Advice{Key: key, Continued: true}, false).name }
	for key := range uint64(maxTopics) {
		begin(key)
	}
	begin(7)
	if later(0) != "0" || len(d.topics) != maxTopics {
		t.Errorf("at the bound, the first topic is %q of %d", later(0), len(d.topics))
	}
	begin(maxTopics)
	if later(0) != "" || later(maxTopics) == "" || len(d.topics) != 1 {
		t.Errorf("past the bound, the first topic is %q of %d", later(0), len(d.topics))
	}
}
