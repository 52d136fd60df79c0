package codec

import (
	"path/filepath"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
)

// replay sends the packets of a capture through two gateways.
func replay(t *testing.T, cfg Config, all []codectest.Captured) {
	x := newExchange(t, cfg)
	for _, c := range all {
		x.run(c.Way, c.At, c.Data)
	}
	x.settle()
}

// Encoder and decoder have the same state after every frame of every capture, both with the default limits and
// with tables so small that they are always full.
func TestStatesAgree(t *testing.T) {
	for i, name := range codectest.Captures(t, "../../..") {
		if testing.Short() && i%6 != 0 {
			continue
		}
		t.Run(filepath.Base(name), func(t *testing.T) {
			all := codectest.Load(t, name, 6_000)
			replay(t, Config{}, all)
			replay(t, Config{Limits: small(2 + i%7)}, all[:min(len(all), 1_500)])
		})
	}
}
