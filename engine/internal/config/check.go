package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/netstack/vsock"
	"sheaf/tunnel"
)

// What is right about a configuration beyond its keys and their types. Every error begins
// with its table and key, by which [outline.locate] finds the line, and says what is expected.

func (c *Config) check() error {
	for _, check := range []func() error{c.checkOwn, c.checkHTTP, c.Profile.Check, c.Rate.check, c.Memory.check, c.checkPeers, c.checkEnds, c.checkTUN, c.checkVM, c.checkTLS} {
		if err := check(); err != nil {
			return err
		}
	}
	if _, err := Lane(c, nil); err != nil {
		return err
	}
	if _, err := Transports(c); err != nil {
		return err
	}
	_, err := Registry(c)
	return err
}

// Inspect reads the key, token and certificates that a configuration names, as a gateway does that
// starts, and changes nothing. [Locate] gives an error its line.
func (c *Config) Inspect() error {
	key, err := tunnel.LoadKey(c.Key)
	if err != nil {
		return fmt.Errorf("key: %w", err)
	}
	if _, err := c.PageToken(); err != nil {
		return err
	}
	if len(c.Control) > MaxSocketPath {
		return fmt.Errorf("control = %q: expected a path of at most %d bytes", c.Control, MaxSocketPath)
	}
	for i := range c.TLS {
		if t := &c.TLS[i]; t.Certificate != "" {
			if _, err := InspectTLSServer(t); err != nil {
				return fmt.Errorf("[[tls]] %d: %s: %w; mend that file, or name another", i+1, t.blamed(err), err)
			}
		}
	}
	if _, err := c.PageToken(); err != nil {
		return err
	}
	_, err = TunnelPeers(c, key)
	return err
}

// hostPort splits HOST:PORT or :PORT, where PORT is a number up to 65535 or a service's name.
func hostPort(address string) (host string, port int, ok bool) {
	host, service, err := net.SplitHostPort(address)
	if err != nil || service == "" || strings.ContainsAny(address, "/ ") {
		return "", 0, false
	}
	port, err = net.LookupPort("tcp", service)
	return host, port, err == nil
}

// checkOwn checks what is of the gateway itself.
func (c *Config) checkOwn() error {
	if c.Key == "" {
		return errors.New(`key is missing: the path of a key that "sheaf keygen" made`)
	}
	for _, at := range []struct{ key, address string }{{"listen", c.Listen}, {"metrics", c.Metrics}} {
		if at.address == "" {
			continue
		}
		if _, _, ok := hostPort(at.address); !ok {
			return fmt.Errorf("%s = %q: expected HOST:PORT or :PORT, with a port up to 65535", at.key, at.address)
		}
	}
	if c.Queue.Bytes < 0 {
		return fmt.Errorf("[queue]: bytes = %d: expected 1 or more, for example %d", c.Queue.Bytes, defaultQueueBytes)
	}
	if c.Stall.Set && c.Stall.Duration == 0 {
		return fmt.Errorf("stall = 0 would end every epoch at once: expected a time like %q", defaultStall)
	}
	if c.Keepalive.Set && c.Keepalive.Duration < time.Second {
		return fmt.Errorf("keepalive = %q: expected 1s to 1h", c.Keepalive.Duration)
	}
	var level slog.Level
	if c.Log != "" && level.UnmarshalText([]byte(c.Log)) != nil {
		return fmt.Errorf("log = %q: expected debug, info, warn or error", c.Log)
	}
	return nil
}

// checkPeers checks the [[peer]] tables, each and beside one another.
func (c *Config) checkPeers() error {
	if len(c.Peers) == 0 {
		return errors.New("no [[peer]]: a gateway needs another one; add the table, with name, fingerprint and allowed")
	}
	var seen []netip.Prefix
	names := map[string]bool{}
	for i := range c.Peers {
		p := &c.Peers[i]
		switch {
		case p.Name == "":
			return fmt.Errorf("[[peer]] %d: name is missing: any, for status and the log to call it by", i+1)
		case names[p.Name]:
			return fmt.Errorf("[[peer]] %q: name is there twice: give each peer its own", p.Name)
		case p.Endpoint == "" && c.Listen == "":
			return fmt.Errorf("[[peer]] %q has no endpoint, and this gateway does not listen: neither could call the other; write endpoint here, or listen above the first table", p.Name)
		}
		names[p.Name] = true
		if err := p.check(); err != nil {
			return fmt.Errorf("[[peer]] %q: %w", p.Name, err)
		}
		for _, a := range p.Allowed {
			if slices.Contains(seen, a.Prefix) {
				return fmt.Errorf("[[peer]] %q: allowed %v is already another peer's, or there twice: write it once", p.Name, a.Prefix)
			}
			seen = append(seen, a.Prefix)
		}
	}
	return nil
}

// check checks a [[peer]] table by itself.
func (p *Peer) check() error {
	if len(p.Allowed) == 0 {
		return errors.New("allowed is missing: the prefixes that lie behind it")
	}
	if _, err := p.Fingerprint.Parse(); err != nil {
		return err
	}
	if p.Endpoint != "" {
		if host, port, ok := hostPort(p.Endpoint); !ok || host == "" || port == 0 {
			return fmt.Errorf("endpoint = %q: expected HOST:PORT, with a port from 1 to 65535", p.Endpoint)
		}
	}
	for _, a := range p.Allowed {
		if a.Prefix != a.Masked() {
			return fmt.Errorf("allowed %v has bits past its length: did you mean %v?", a.Prefix, a.Masked())
		}
	}
	if _, err := ParseReach(p.Reach); err != nil {
		return err
	}
	return cmp.Or(p.Rate.check(), checkMemory("memory", p.Memory))
}

// checkEnds checks where packets come from and go to at this end.
func (c *Config) checkEnds() error {
	if c.TUN == nil && len(c.Forward) == 0 && c.Terminate == nil && c.VM == nil {
		return errors.New("nothing to carry: needs [tun], or without root [[forward]], [terminate] or [vm]")
	}
	if len(c.Forward) > 0 && len(c.Address) == 0 {
		return errors.New("[[forward]] needs address, what it connects from, for example 10.99.0.1")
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
		return errors.New("[terminate]: prefixes is missing: the addresses to stand in for")
	}
	prefixes := List(c.Terminate.Prefixes)
	for i, p := range prefixes {
		switch a := p.Addr(); {
		case p != p.Masked():
			return fmt.Errorf("[terminate]: prefixes: %v has bits past its length: did you mean %v?", p, p.Masked())
		case a.IsLoopback() || a.IsMulticast() || a.Is4In6():
			return fmt.Errorf("[terminate]: prefixes: %v: expected what clients connect to, like 10.2.0.0/24; map leads on to other addresses", p)
		case slices.ContainsFunc(prefixes[:i], p.Overlaps):
			return fmt.Errorf("[terminate]: prefixes: %v overlaps another: remove the smaller one", p)
		}
	}
	_, _, err := TerminateTargets(c.Terminate)
	return err
}

// checkAddresses checks the gateway's own, of its device or its stack.
func checkAddresses(all Prefixes) error {
	for i, p := range all {
		if a := p.Addr(); a.IsUnspecified() || a.IsLoopback() || a.IsMulticast() || a.Is4In6() || slices.Contains(all[:i], p) {
			return fmt.Errorf("address %v: expected those of a host, each once, for example 10.99.0.1/24", a)
		}
	}
	return nil
}

// checkForward checks one [[forward]] table, also beside those before it.
func (c *Config) checkForward(i int) error {
	f := &c.Forward[i]
	to, err := netip.ParseAddrPort(f.To)
	if err != nil || to.Port() == 0 {
		return fmt.Errorf("to = %q: expected ADDR:PORT, for example 10.2.0.10:1883", f.To)
	}
	if !slices.ContainsFunc(c.Address, func(p Prefix) bool { return p.Addr().Is4() == to.Addr().Is4() }) {
		return fmt.Errorf("to = %q: add one of its IP version to address, to connect from", f.To)
	}
	kind, at, _ := strings.Cut(f.From, ":")
	switch _, isVsock, err := VsockFrom(f); {
	case err != nil:
		return fmt.Errorf("from = %w", err)
	case at != "" && !strings.HasSuffix(at, ":0") && slices.ContainsFunc(c.Forward[:i], func(o Forward) bool { return o.From == f.From }):
		return fmt.Errorf("from = %q is there twice: give each its own", f.From)
	case isVsock, kind == "unix" && at != "":
		return nil
	}
	if _, _, ok := hostPort(at); kind != "tcp" || !ok {
		return fmt.Errorf("from = %q: expected tcp:HOST:PORT, unix:PATH or vsock:PORT", f.From)
	}
	return nil
}

// maxDeviceName is the longest name of a device in bytes (netdevice(7): IFNAMSIZ, less a zero).
const maxDeviceName = 15

// Bounds of [tun]'s mtu: every IPv4 host takes 576 bytes (RFC 791), and a device's
// packets with what the tunnel adds fit into 16 bits of length.
const minMTU, maxMTU = 576, 65000

// checkTUN checks the [tun] table, if there is one.
func (c *Config) checkTUN() error {
	t := c.TUN
	switch {
	case t == nil:
		return nil
	case len(c.Forward) > 0 || c.Terminate != nil:
		return errors.New("[tun] excludes [[forward]] and [terminate]: remove it, or them")
	case len(t.Name) > maxDeviceName || t.Name == "." || t.Name == ".." || strings.ContainsAny(t.Name, "/%: \t\n\x00"):
		return fmt.Errorf("[tun]: name = %q: expected at most %d letters and digits", t.Name, maxDeviceName)
	case checkAddresses(t.Address) != nil:
		return fmt.Errorf("[tun]: %w", checkAddresses(t.Address))
	case t.MTU >= minMTU && t.MTU < minMTU6 && slices.ContainsFunc(t.Address, func(p Prefix) bool { return p.Addr().Is6() }):
		return fmt.Errorf("[tun]: mtu = %d: expected %d or more with an address of IPv6", t.MTU, minMTU6)
	case len(t.Address) == 0:
		return errors.New("[tun]: address is missing, for example 10.99.0.1/24")
	case t.MTU != 0 && (t.MTU < minMTU || t.MTU > maxMTU):
		return fmt.Errorf("[tun]: mtu = %d is not between %d and %d", t.MTU, minMTU, maxMTU)
	case t.Fallback != "" && t.Fallback != fallbackRefuse && t.Fallback != fallbackRoute && t.Fallback != fallbackPlain:
		return fmt.Errorf("[tun]: fallback = %q: expected %s or %s, or %s", t.Fallback, fallbackRefuse, fallbackRoute, fallbackPlain)
	case t.Metric < 0 || t.Metric > maxMetric:
		return fmt.Errorf("[tun]: metric = %d is not between 0 and %d", t.Metric, maxMetric)
	}
	return nil
}

// TerminateTargets returns where the servers are that are not at their own address: at another, or
// at a port of a guest's vsock.
func TerminateTargets(t *Terminate) (map[netip.AddrPort]netip.AddrPort, map[netip.AddrPort]vsock.Addr, error) {
	m, sockets := make(map[netip.AddrPort]netip.AddrPort), make(map[netip.AddrPort]vsock.Addr)
	for from, to := range t.Map {
		f, err := netip.ParseAddrPort(from)
		if err != nil {
			return nil, nil, fmt.Errorf("[terminate]: map: %q: expected ADDR:PORT", from)
		}
		if !slices.ContainsFunc(t.Prefixes, func(p Prefix) bool { return p.Contains(f.Addr()) }) {
			return nil, nil, fmt.Errorf("[terminate]: map: %q would never be asked for: add %v to prefixes", from, f.Addr())
		}
		if strings.HasPrefix(to, vsockScheme) {
			if sockets[f], err = vsock.ParseAddr(to); err != nil {
				return nil, nil, fmt.Errorf("[terminate]: map: %q = %w", from, err)
			}
			if a := sockets[f]; a.Guest == "" && a.CID == 0 && a.Path == "" {
				return nil, nil, fmt.Errorf("[terminate]: map: %q = %q: expected a guest, as in vsock:GUEST:PORT", from, to)
			}
			continue
		}
		if m[f], err = netip.ParseAddrPort(to); err != nil {
			return nil, nil, fmt.Errorf("[terminate]: map: %q = %q: expected ADDR:PORT, or vsock:GUEST:PORT", from, to)
		}
	}
	return m, sockets, nil
}
