package replay

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/parsers/builtin"
)

func TestLongerWindowNeverCostsMore(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	for _, c := range []struct {
		clients, burst, qos int
		interval            float64 // interval is the mean time between bursts, in seconds.
		gain                float64 // gain is the least factor that the longest window saves.
	}{
		{3, 1, 0, 0.02, 5}, {3, 1, 1, 0.02, 4}, {20, 1, 1, 0.1, 2}, {1, 8, 0, 1, 1.2}, {1, 1, 1, 1, 1.2}, {1, 1, 1, 30, 0.99},
	} {
		var log strings.Builder
		random, now := rand.New(rand.NewPCG(1, 2)), 0.0
		for i := range 800 {
			if i%c.burst == 0 {
				now += c.interval * (0.9 + random.Float64()/5)
			}
			fmt.Fprintf(&log, `{"t":%f,"dev":"%d","qos":%d,"topic":"a/%d","payload":"%d"}`+"\n", now, i%c.clients, c.qos, i%c.burst, random.IntN(1000))
		}
		var costs []float64
		least := math.Inf(1)
		for _, millis := range []time.Duration{5, 20, 50, 200, 500, 1000, 2000} {
			cfg := Config{Link: usualLink(), Lane: aggregate.Config{Window: millis * time.Millisecond, Registry: builtin.Registry()}}
			cost := float64(replayLog(t, cfg, log.String(), 0).BytesWire)
			costs, least = append(costs, cost), min(least, cost)
			if cost > 1.02*least {
				t.Errorf("%+v: the cost rises at %v: %v", c, cfg.Lane.Window, costs)
			}
		}
		if costs[0] < c.gain*costs[len(costs)-1] {
			t.Errorf("%+v: the longest window saves too little: %v", c, costs)
		}
	}
}
