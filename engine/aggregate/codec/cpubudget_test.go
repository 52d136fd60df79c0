package codec

import (
	"testing"
	"time"
)

func TestModelsShareOfACore(t *testing.T) {
	const length, interval, message = time.Minute, 5 * ms, 60 * time.Microsecond
	for name, tt := range map[string]struct {
		measured     bool
		slack        time.Duration
		demand, want float64 // These are shares of a core.
	}{
		"on time":                   {true, 25 * ms, 0.9, 0.9},
		"a little slack":            {true, ms, 0.9, 0.2 + 1.0/cpuShare},
		"late":                      {true, -ms, 0.9, 1.0 / lateShare},
		"late with a light load":    {true, -ms, 0.048, 0.048},
		"no clock":                  {false, 25 * ms, 0.48, 0.48},
		"no clock and a heavy load": {false, 25 * ms, 3, 1.0 / peerSlowdown},
	} {
		b := cpuBudget{measured: tt.measured}
		var used time.Duration
		for range length / interval {
			b.beginFrame(interval, tt.slack)
			for i := 0; i < int(tt.demand*float64(interval/message)+0.5) && b.allows(); i++ {
				b.spend(int(message / decisionTime))
				used += message
			}
		}
		if got := float64(used) / float64(length); got < tt.want-0.01 || got > tt.want+0.01 {
			t.Errorf("%s: the model used %.3f of a core, want %.3f", name, got, tt.want)
		}
	}
}

func TestShortDelayCostsNoBytes(t *testing.T) {
	b := cpuBudget{measured: true}
	b.beginFrame(0, -time.Second)
	b.spend(int(cpuBurst / decisionTime))
	if !b.allows() {
		t.Error("the model stopped within its burst")
	}
	b.spend(1)
	if b.allows() {
		t.Error("the model continued after its burst")
	}
}
