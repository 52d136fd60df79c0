package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sheaf/netstack/vsock/vsockaddr"
)

// Forward is a [[forward]] table: a local listener whose connections go through the tunnel. It
// needs neither a TUN interface nor root.
type Forward struct {
	From  string `toml:"from" input:"scheme"` // From is tcp:HOST:PORT, unix:PATH or vsock:PORT.
	To    string `toml:"to"`                  // To is the server's ADDR:PORT.
	Proxy bool   `toml:"proxy"`               // Proxy enables PROXY protocol v2.
}

// Terminate is the [terminate] table. Connections from the tunnel to its prefixes end in the
// gateway, which connects to the servers with ordinary sockets.
type Terminate struct {
	Prefixes Prefixes          `toml:"prefixes"`
	Map      map[string]string `toml:"map" input:"scheme"` // Map redirects ADDR:PORT to another server.
	Proxy    bool              `toml:"proxy"`              // Proxy enables PROXY protocol v2.
	Local    bool              `toml:"local"`              // Local makes the peers' connections to loopback come from loopback.
}

const vsockScheme = "vsock:"

// checkSource checks that a file gives the gateway a source of traffic.
func (c *Config) checkSource() error {
	if c.TUN == nil && len(c.Forward) == 0 && c.Terminate == nil && c.VM == nil {
		return errors.New("no source of traffic: add [tun] or, to run without root, [[forward]], [terminate] or [vm]")
	}
	return nil
}

// checkUserspace validates [[forward]] and [terminate].
func (c *Config) checkUserspace() error {
	if len(c.Forward) > 0 && len(c.Address) == 0 {
		return errors.New("[[forward]] needs the top-level key address as its source address, for example 10.99.0.1")
	}
	if err := checkAddresses(c.Address); err != nil {
		return err
	}
	for i := range c.Forward {
		if err := c.checkForward(i); err != nil {
			return fmt.Errorf("[[forward]] %d: %w", i+1, err)
		}
	}
	if c.Terminate == nil {
		return nil
	}
	if len(c.Terminate.Prefixes) == 0 {
		return errors.New("[terminate]: prefixes is missing: list the server addresses that clients connect to")
	}
	prefixes := List(c.Terminate.Prefixes)
	for i, p := range prefixes {
		switch a := p.Addr(); {
		case p != p.Masked():
			return fmt.Errorf("[terminate]: prefixes: %v has host bits set: did you mean %v?", p, p.Masked())
		case a.IsLoopback() || a.IsMulticast() || a.Is4In6():
			return fmt.Errorf(
				"[terminate]: prefixes: %v: expected the addresses that clients connect to, like 10.2.0.0/24; use map to redirect them",
				p)
		case slices.ContainsFunc(prefixes[:i], p.Overlaps):
			return fmt.Errorf("[terminate]: prefixes: %v overlaps another: remove the smaller one", p)
		}
	}
	_, _, err := TerminateTargets(c.Terminate)
	return err
}

// checkForward validates one [[forward]] table and checks it against the earlier ones.
func (c *Config) checkForward(i int) error {
	f := &c.Forward[i]
	to, err := netip.ParseAddrPort(f.To)
	if err != nil || to.Port() == 0 {
		return fmt.Errorf("to = %q: expected ADDR:PORT, for example 10.2.0.10:1883", f.To)
	}
	if !slices.ContainsFunc(c.Address, func(p Prefix) bool { return p.Addr().Is4() == to.Addr().Is4() }) {
		return fmt.Errorf("to = %q: add a source address of the same IP version to address", f.To)
	}
	kind, at, _ := strings.Cut(f.From, ":")
	switch _, isVsock, err := VsockFrom(f); {
	case err != nil:
		return fmt.Errorf("from = %w", err)
	case at != "" && !strings.HasSuffix(at, ":0") &&
		slices.ContainsFunc(c.Forward[:i], func(o Forward) bool { return o.From == f.From }):
		return fmt.Errorf("from = %q appears twice: give each listener its own address", f.From)
	case isVsock, kind == "unix" && at != "":
		return nil
	}
	if _, _, ok := splitHostPort(at); kind != "tcp" || !ok {
		return fmt.Errorf("from = %q: expected tcp:HOST:PORT, unix:PATH or vsock:PORT", f.From)
	}
	return nil
}

// TerminateTargets parses the map key into servers that have an IP address and servers that are
// reached over vsock.
//
// Only sheaf itself needs this.
func TerminateTargets(t *Terminate) (map[netip.AddrPort]netip.AddrPort, map[netip.AddrPort]vsockaddr.Addr, error) {
	m := make(map[netip.AddrPort]netip.AddrPort)
	sockets := make(map[netip.AddrPort]vsockaddr.Addr)
	for from, to := range t.Map {
		f, err := netip.ParseAddrPort(from)
		if err != nil {
			return nil, nil, fmt.Errorf("[terminate]: map: %q: expected ADDR:PORT", from)
		}
		if strings.HasPrefix(to, vsockScheme) {
			if sockets[f], err = vsockaddr.Parse(to); err != nil {
				return nil, nil, fmt.Errorf("[terminate]: map: %q = %w", from, err)
			}
			if a := sockets[f]; a.Guest == "" && a.CID == 0 && a.Path == "" {
				return nil, nil, fmt.Errorf("[terminate]: map: %q = %q: expected a guest, as in vsock:GUEST:PORT",
					from, to)
			}
			continue
		}
		if m[f], err = netip.ParseAddrPort(to); err != nil {
			return nil, nil, fmt.Errorf("[terminate]: map: %q = %q: expected ADDR:PORT, or vsock:GUEST:PORT", from, to)
		}
	}
	return m, sockets, nil
}

// VsockFrom returns the vsock address that f listens on. If f does not use vsock, ok is false.
//
// Only sheaf itself needs this.
func VsockFrom(f *Forward) (a vsockaddr.Addr, ok bool, err error) {
	if !strings.HasPrefix(f.From, vsockScheme) {
		return a, false, nil
	}
	if a, err = vsockaddr.Parse(f.From); err == nil && (a.Guest != "" || a.CID != 0) {
		err = fmt.Errorf("%q names a guest: expected vsock:PORT, which guests connect to, or vsock:/PATH:PORT", f.From)
	}
	return a, true, err
}

// NeedsVsock reports whether the gateway may use vsock.
//
// Only sheaf itself needs this.
func NeedsVsock(c *Config) bool {
	if len(c.Forward) == 0 && c.Terminate == nil {
		return false
	}
	for i := range c.Forward {
		if strings.HasPrefix(c.Forward[i].From, vsockScheme) {
			return true
		}
	}
	if c.Terminate != nil {
		for _, to := range c.Terminate.Map {
			if strings.HasPrefix(to, vsockScheme) {
				return true
			}
		}
	}
	return c.VM != nil
}
