package config

import (
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"slices"

	"sheaf/engine/wire"
)

// Accept returns the normalized configuration with which a gateway runs. It is more lenient than
// [Config.Validate], because releases up to 0.2.0 did not validate a struct literal: a value that a
// file may not have, but that does no harm, keeps its effect and adds to [Config.Warnings].
//
// Deprecated: Only sheaf itself needs this.
func Accept(c *Config) (*Config, error) {
	c = Normalize(c)
	doc := document{warnings: slices.Clip(c.warnings)}
	probe := new(*c)
	for err := probe.checkLiteral(math.MaxInt64); err != nil; err = probe.checkLiteral(math.MaxInt64) {
		probe = withoutCause(probe, err)
		if probe == nil {
			return nil, fmt.Errorf("%w: %w", ErrConfig, printable{err})
		}
		doc.warnf("%v", err)
	}
	if err := checkDecoded(reflect.ValueOf(*probe), maxDuration); err != nil {
		doc.warnf("%v", err)
	}
	c.warnings = doc.warnings
	return c, nil
}

// withoutCause returns a copy of c without the harmless value that causes err, or nil if err has another
// cause. Validation stops at the first error, so it must go on with that copy to find the harmful ones.
func withoutCause(c *Config, err error) *Config {
	for _, remove := range harmless {
		probe := new(*c)
		remove(probe)
		if next := probe.checkLiteral(math.MaxInt64); next == nil || next.Error() != err.Error() {
			return probe
		}
	}
	return nil
}

// Each function in harmless takes values that a gateway can run with out of a shallow copy of a Config.
// A second call changes nothing.
var harmless = []func(*Config){
	// An unknown word has no effect.
	func(c *Config) { c.Log = "" },
	func(c *Config) { c.Profile = "" },
	func(c *Config) { c.MetricsDetail = "" },
	func(c *Config) { c.SettingsReplace = nil },
	// The nearest day of the month is used.
	func(c *Config) { c.BillingDay = nil },
	// A negative delay is off.
	func(c *Config) { c.Window = Duration{} },
	func(c *Config) { c.Quiet = Duration{} },
	func(c *Config) { c.AckWait = Duration{} },
	func(c *Config) { c.PingWait = Duration{} },
	func(c *Config) { c.Repeat = Duration{} },
	// Small limits apply as they are, and the sizes of the model and the history are rounded down.
	func(c *Config) { c.Keepalive = Duration{Duration: min(c.Keepalive.Duration, 0)} },
	func(c *Config) { c.Rate.Processor = min(c.Rate.Processor, 0) },
	func(c *Config) { c.Memory.Process = 0 },
	func(c *Config) { c.Memory.Connections = 0 },
	func(c *Config) { c.Memory.Model = roundedSize(c.Memory.Model) },
	func(c *Config) { c.Memory.History = roundedSize(c.Memory.History) },
	// A reload can add the first peer.
	func(c *Config) {
		if len(c.Peers) == 0 && c.Listen == "" {
			c.PeersDir = "peers"
		}
	},
	// A gateway with a TUN interface ignores the tables of userspace mode.
	func(c *Config) {
		if c.TUN != nil {
			c.Forward = nil
			c.Terminate = nil
			c.Address = nil
		}
	},
	// The program can add the interface's address itself, and an unknown word selects the default.
	func(c *Config) {
		if c.TUN == nil {
			return
		}
		t := new(*c.TUN)
		if len(t.Address) == 0 {
			t.Address = Prefixes{{netip.MustParsePrefix("192.0.2.1/32")}}
		}
		if Refuses(t) {
			t.Fallback = ""
		}
		if !t.ConnectedRoutes() {
			t.Routes = ""
		}
		c.TUN = t
	},
	// A health check needs only positive times, and has no effect at a site.
	func(c *Config) {
		if c.Health == nil {
			return
		}
		switch interval, timeout := HealthTimes(c.Health); {
		case interval <= 0 || timeout <= 0:
		case c.Listen == "":
			c.Health = nil
		default:
			c.Health = &Health{Connect: c.Health.Connect}
		}
	},
	// Messages wait as long as the program says.
	func(c *Config) {
		if c.Split != nil {
			c.Split = new(*c.Split)
			c.Split.Window = Duration{}
			c.Split.ConfirmWindow = Duration{}
		}
	},
}

func roundedSize(bytes *int64) *int64 {
	if bytes == nil {
		return nil
	}
	return new(int64(wire.FloorSize(*bytes)))
}
