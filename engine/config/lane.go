package config

import (
	"fmt"
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/config/binding"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// Lane returns the encoder settings of a lane.
//
// Only sheaf itself needs this.
func Lane(c *Config, reg *parsers.Registry) (aggregate.Config, error) {
	t := c.Times()
	a := aggregate.Config{
		Window: orOff(t.Window), Quiet: c.Quiet.orOff(), AckWait: orOff(t.AckWait), PingWait: orOff(t.PingWait),
		Registry: reg, Pad: c.Pad, Metered: c.Profile == ProfileMetered,
	}
	var err error
	if a.Compression, err = compression(c.Compress); err != nil {
		return a, err
	}
	if a.Similarity, err = aggregate.ParseSimilarity(c.Similarity); err != nil {
		return a, fmt.Errorf("similarity: %w", err)
	}
	if a.Isolation, err = aggregate.ParseIsolation(c.Isolate); err != nil {
		return a, fmt.Errorf("isolate: %w", err)
	}
	if err := wire.CheckPad(c.Pad); err != nil {
		return a, fmt.Errorf("pad: %w", err)
	}
	return a, nil
}

// compression converts the compress key to a level for [aggregate.Config].
func compression(v any) (int, error) {
	switch n, ok := v.(int64); {
	case v == nil:
		return 0, nil
	case v == "off":
		return -1, nil
	case ok && n >= 1 && n <= 22:
		return int(n), nil
	}
	return 0, fmt.Errorf(`compress = %v: expected "off" or a zstd level from 1 to 22`, v)
}

// Registry returns the built-in protocols with the configured port bindings.
//
// Only sheaf itself needs this.
func Registry(c *Config) (*parsers.Registry, error) {
	return binding.Registry(c.Bindings())
}

// Bindings returns the port bindings that the gateway uses: those that it sends to its sites, followed by its
// own, which take precedence.
func (c *Config) Bindings() []string {
	if c.Sites == nil {
		return c.Protocols
	}
	return slices.Concat(c.Sites.Protocols, c.Protocols)
}

// defaultStall covers three satellite round trips, which is enough to repair one loss.
const defaultStall = 2 * time.Second

// StallTime returns the stall key or its default.
func (c *Config) StallTime() time.Duration { return c.Stall.or(defaultStall) }
