package lanecore

import (
	"testing"
	"time"

	"sheaf/tunnel"
)

func TestRoundTripCap(t *testing.T) {
	for name, c := range map[string]struct {
		rtt, variation, sample time.Duration // These are the transport's figures.
		answers                []time.Duration
		wantRTT, wantVariation time.Duration
	}{
		"no sample":                 {300 * ms, 150 * ms, 0, []time.Duration{100 * ms}, 300 * ms, 150 * ms},
		"a steady path":             {100 * ms, 5 * ms, 100 * ms, []time.Duration{101 * ms, 350 * ms}, 100 * ms, 5 * ms},
		"at the cap":                {100 * ms, 50 * ms, 100 * ms, []time.Duration{100 * ms}, 100 * ms, 50 * ms},
		"a long stall":              {500 * ms, 900 * ms, 3000 * ms, []time.Duration{100 * ms, 100 * ms}, 100 * ms, 50 * ms},
		"the last moments of one":   {180 * ms, 90 * ms, 180 * ms, []time.Duration{100 * ms, 100 * ms}, 100 * ms, 50 * ms},
		"one answer since a stall":  {500 * ms, 900 * ms, 3000 * ms, []time.Duration{100 * ms}, 200 * ms, 100 * ms},
		"one short trip in jitter":  {150 * ms, 40 * ms, 160 * ms, []time.Duration{100 * ms}, 150 * ms, 40 * ms},
		"slow answers after stalls": {500 * ms, 900 * ms, 100 * ms, []time.Duration{350 * ms, 350 * ms}, 200 * ms, 100 * ms},
	} {
		var r roundTripCap
		path := tunnel.Path{RTT: c.rtt, RTTVar: c.variation, LatestRTT: c.sample}
		r.pathChanged(&path)
		for i, took := range c.answers {
			frame := uint64(i + 1)
			r.asked(0, frame)
			r.acknowledged(took, frame)
		}
		if got := r.apply(path); got.RTT != c.wantRTT || got.RTTVar != c.wantVariation {
			t.Errorf("%s: %v ± %v, want %v ± %v", name, got.RTT, got.RTTVar, c.wantRTT, c.wantVariation)
		}
	}
}
