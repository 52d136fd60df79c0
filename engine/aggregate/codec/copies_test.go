package codec

import (
	"testing"
	"time"
)

func TestDenseSearchIsLimited(t *testing.T) {
	var c copySearch
	begin := func(n int) { c.beginFrame([]Group{{Spans: []Span{{Body: make([]byte, n)}}}}) }
	begin(maxDenseFrame + 1)
	if c.admit(0, 1) {
		t.Error("a large frame is searched")
	}
	begin(maxDenseFrame)
	for _, now := range []time.Duration{0, time.Second, time.Hour} {
		if !c.admit(now, denseRate) || c.admit(now, 1) {
			t.Errorf("at %v, the burst is not %d bytes", now, denseRate)
		}
	}
}
