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

func TestFutileSearchOfNoiseBacksOff(t *testing.T) {
	const size = 1 << 10
	var c copySearch
	searched := 0
	for i := range 2*noisePeriod/size - 1 {
		if c.admitNoise(time.Duration(i)*time.Second, size) {
			searched += size
		}
	}
	if want := 2*noiseTrial + size; searched != want {
		t.Errorf("%d bytes were searched, want %d", searched, want)
	}
	c.hurried = true
	if c.admitNoise(24*time.Hour, size) {
		t.Error("a body is searched although small messages are late")
	}
}
