//go:build !slim

package framedesc

import (
	"math"
	"strconv"
	"testing"

	"sheaf/internal/base/frametrace"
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

func TestRememberedTopicsAreBounded(t *testing.T) {
	var d Describer
	begin := func(key uint64) { d.topic(&frametrace.Advice{Key: key, Topic: strconv.FormatUint(key, 10)}) }
	later := func(key uint64) string { return d.topic(&frametrace.Advice{Key: key, Continued: true}) }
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
