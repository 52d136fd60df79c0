package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// TUN is the [tun] table, which configures the TUN interface.
type TUN struct {
	Name     string   `toml:"name"`
	Address  Prefixes `toml:"address"`
	MTU      int      `toml:"mtu"`
	Offload  *bool    `toml:"offload"`
	Fallback string   `toml:"fallback" input:"keyword"`
	Metric   int64    `toml:"metric"`
	Routes   string   `toml:"routes" input:"keyword"`
}

// The fallback key decides what happens to packets for a peer when the tunnel cannot carry them.
const (
	fallbackRefuse = "refuse" // The host rejects them while no gateway runs.
	fallbackRoute  = "route"  // They follow the host's other routes while no gateway runs.
	fallbackPlain  = "plain"  // They also follow those routes while the peer is down.
)

// The routes key decides when the kernel has routes for a peer's subnets.
const (
	routesAlways    = "always"
	routesConnected = "connected"
)

const (
	maxInterfaceName = 15           // This is IFNAMSIZ without the terminating zero.
	minMTU           = 576          // Every IPv4 host accepts this size (RFC 791).
	minMTU6          = 1280         // IPv6 requires this size (RFC 8200 section 5).
	maxMTU           = 65000        // A packet and the tunnel's overhead must fit a 16-bit length.
	maxMetric        = 0x7F<<24 - 1 // A higher metric would lose against the fallback routes.
)

// Plain reports whether packets bypass the tunnel while their peer is down. The receiver may be
// nil.
func (t *TUN) Plain() bool { return t != nil && t.Fallback == fallbackPlain }

// Refuses reports whether the gateway installs unreachable routes that outlast it.
//
// Only sheaf itself needs this.
func Refuses(t *TUN) bool { return t.Fallback != fallbackRoute && !t.Plain() }

// ConnectedRoutes reports whether a peer has kernel routes only while it is connected. t may be nil.
func (t *TUN) ConnectedRoutes() bool { return t != nil && t.Routes == routesConnected }

// WithdrawsRoutes reports whether any setting withdraws the routes of absent peers. t may be nil.
func (t *TUN) WithdrawsRoutes() bool { return t.Plain() || t.ConnectedRoutes() }

// checkTUN validates the [tun] table, if there is one.
func (c *Config) checkTUN() error {
	t := c.TUN
	switch {
	case t == nil:
		return nil
	case len(c.Forward) > 0 || c.Terminate != nil:
		return errors.New("[tun] cannot be combined with [[forward]] or [terminate]: remove it or those tables")
	case len(t.Name) > maxInterfaceName || t.Name == "." ||
		t.Name == ".." || strings.ContainsAny(t.Name, "/%: \t\n\x00"):
		return fmt.Errorf("[tun]: name = %q: expected at most %d letters and digits", t.Name, maxInterfaceName)
	case checkAddresses(t.Address) != nil:
		return fmt.Errorf("[tun]: %w", checkAddresses(t.Address))
	case t.MTU >= minMTU && t.MTU < minMTU6 &&
		slices.ContainsFunc(t.Address, func(p Prefix) bool { return p.Addr().Is6() }):
		return fmt.Errorf("[tun]: mtu = %d: expected %d or more with an IPv6 address", t.MTU, minMTU6)
	case len(t.Address) == 0:
		return errors.New("[tun]: address is missing, for example 10.99.0.1/24")
	case t.MTU != 0 && (t.MTU < minMTU || t.MTU > maxMTU):
		return fmt.Errorf("[tun]: mtu = %d is not between %d and %d", t.MTU, minMTU, maxMTU)
	case t.Fallback != "" && t.Fallback != fallbackRefuse && t.Fallback != fallbackRoute && t.Fallback != fallbackPlain:
		return fmt.Errorf("[tun]: fallback = %q: expected %s, %s or %s",
			t.Fallback, fallbackRefuse, fallbackRoute, fallbackPlain)
	case t.Routes != "" && t.Routes != routesAlways && t.Routes != routesConnected:
		return fmt.Errorf("[tun]: routes = %q: expected %s or %s", t.Routes, routesAlways, routesConnected)
	case t.Routes == routesAlways && t.Plain():
		return fmt.Errorf("[tun]: routes = %q contradicts fallback = %q, which withdraws routes: remove one of them",
			t.Routes, t.Fallback)
	case t.ConnectedRoutes() && !Refuses(t):
		return fmt.Errorf(
			"[tun]: routes = %q with fallback = %q would send the packets of absent peers unencrypted: remove fallback",
			t.Routes, t.Fallback)
	case t.Metric < 0 || t.Metric > maxMetric:
		return fmt.Errorf("[tun]: metric = %d is not between 0 and %d", t.Metric, maxMetric)
	}
	return nil
}

// checkAddresses validates the gateway's own addresses.
func checkAddresses(all Prefixes) error {
	for i, p := range all {
		if a := p.Addr(); a.IsUnspecified() || a.IsLoopback() ||
			a.IsMulticast() || a.Is4In6() || slices.Contains(all[:i], p) {
			return fmt.Errorf("address %v: expected a unicast host address that is listed once, for example 10.99.0.1/24", a)
		}
	}
	return nil
}
