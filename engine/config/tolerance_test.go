package config

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"sheaf/engine/bill"
)

func explicit(d time.Duration) Duration { return Duration{Duration: d, Set: true} }

func validLiteral() *Config {
	return &Config{Key: "key", Listen: ":4747", TUN: &TUN{Address: prefixesOf("10.99.0.1/24")}}
}

// harmlessChanges holds values that 0.2.0 ran with, by a part of their warning.
var harmlessChanges = map[string]func(*Config){
	"log":                func(c *Config) { c.Log = "verbose" },
	"profile":            func(c *Config) { c.Profile = "fast" },
	"metrics_detail":     func(c *Config) { c.MetricsDetail = "all" },
	"settings_replace":   func(c *Config) { c.SettingsReplace = []string{"none"} },
	"billing_day":        func(c *Config) { c.BillingDay = new(bill.Day(0)) },
	"window":             func(c *Config) { c.Window = explicit(-1) },
	"quiet":              func(c *Config) { c.Quiet = Duration{Duration: -1} },
	"ack_wait":           func(c *Config) { c.AckWait = explicit(-1) },
	"ping_wait":          func(c *Config) { c.PingWait = explicit(-1) },
	"repeat":             func(c *Config) { c.Repeat = explicit(-1) },
	"stall":              func(c *Config) { c.Stall = explicit(time.Hour + 1) },
	"keepalive":          func(c *Config) { c.Keepalive = explicit(time.Second - 1) },
	"processor":          func(c *Config) { c.Rate.Processor = 0.005 },
	"memory: process":    func(c *Config) { c.Memory.Process = MinMemory - 1 },
	"connections":        func(c *Config) { c.Memory.Connections = MinMemory - 1 },
	"model":              func(c *Config) { c.Memory.Model = new(int64(1e6)) },
	"history":            func(c *Config) { c.Memory.History = new(int64(1e6)) },
	"no [[peer]]":        func(c *Config) { c.Listen = "" },
	"cannot be combined": func(c *Config) { c.Terminate = &Terminate{Prefixes: prefixesOf("10.2.0.0/24")} },
	"address is missing": func(c *Config) { c.TUN.Address = nil },
	"fallback":           func(c *Config) { c.TUN.Fallback = "reject" },
	"interval": func(c *Config) {
		c.Health = &Health{Connect: []string{"10.2.0.10:1883"}, Interval: explicit(time.Millisecond)}
	},
	"at most 15m": func(c *Config) { c.Split = &Split{Window: explicit(20 * time.Minute)} },
}

func TestHarmlessLiteralIsAcceptedUnchanged(t *testing.T) {
	for warning, change := range harmlessChanges {
		c, want := validLiteral(), validLiteral()
		change(c)
		change(want)
		got, err := Accept(c)
		if err != nil {
			t.Errorf("%s: Accept fails with %v, want only a warning", warning, err)
			continue
		}
		if w := got.Warnings(); len(w) != 1 || !strings.Contains(w[0], warning) {
			t.Errorf("got the warnings %q, want one about %s", w, warning)
		}
		got.warnings = nil
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(c, want) {
			t.Errorf("%s: got %+v from %+v, want both to be %+v", warning, got, c, want)
		}
	}
}

func TestHarmlessValuesHideNoHarmfulOne(t *testing.T) {
	for want, harm := range map[string]func(*Config){
		"needs an access token":  func(c *Config) { c.HTTP = "0.0.0.0:9477" },
		"session keys require":   func(c *Config) { c.Carrier, c.TLS = []string{"plain"}, []TLS{{}} },
		"unencrypted":            func(c *Config) { c.TUN.Routes, c.TUN.Fallback = "connected", "route" },
		"block all traffic":      func(c *Config) { c.Rate.Burst = explicit(0) },
		"processor = -1":         func(c *Config) { c.Rate.Processor = -1 },
		`keepalive: "-1ns"`:      func(c *Config) { c.Keepalive = explicit(-1) },
		`stall: "-1ns"`:          func(c *Config) { c.Stall = explicit(-1) },
		`interval = "0s"`:        func(c *Config) { c.Listen, c.Health.Interval = ":1", explicit(0) },
		`connect = "broker"`:     func(c *Config) { c.Listen, c.Health.Connect = ":1", []string{"broker"} },
		"expected whole seconds": func(c *Config) { c.Split.Heartbeat = explicit(0) },
	} {
		c := validLiteral()
		for _, change := range harmlessChanges {
			change(c)
		}
		if _, err := Accept(c); err != nil {
			t.Fatal(err)
		}
		harm(c)
		if _, err := Accept(c); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
