package replay

import (
	"testing"
	"time"
)

func TestCPUMeterCountsNoWaiting(t *testing.T) {
	var cpu time.Duration
	m := newCPUMeter(func() time.Duration { return cpu })
	for _, c := range []struct {
		name                   string
		encode, decode, used   time.Duration
		wantEncode, wantDecode time.Duration
	}{
		{"other work", 30, 10, 100, 30, 10},
		{"waiting for a CPU", 3000, 1000, 100, 75, 25},
		{"a coarse clock", 30, 10, 0, 0, 0},
		{"its next tick", 30, 10, 100, 60, 20},
	} {
		m.encode += c.encode
		m.decode += c.decode
		cpu += c.used
		if encode, decode := m.checkpoint(time.Time{}); encode != c.wantEncode || decode != c.wantDecode {
			t.Errorf("%s: got %v and %v", c.name, encode, decode)
		}
	}
}
