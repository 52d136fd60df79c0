package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/config/binding"
	"sheaf/engine/config/tomlvalue"
	"sheaf/internal/base/brokeraddr"
	"sheaf/tunnel/identity"
	"sheaf/tunnel/peering"
)

// Sites is the [sites] table of a hub, or the site table of one peer, which overrides it key by key.
// It holds everything that a hub can set at a site. A key that is absent leaves the site's own value.
type Sites struct {
	// Serial decides between hubs whose settings differ. That of a peer is added to the fleet's.
	Serial   uint32     `toml:"serial"`
	Hubs     []EnrolHub `toml:"hub"`
	Routes   Prefixes   `toml:"routes"`
	Profile  Profile    `toml:"profile" input:"keyword"`
	Window   Duration   `toml:"window"`
	Quiet    Duration   `toml:"quiet"`
	AckWait  Duration   `toml:"ack_wait"`
	PingWait Duration   `toml:"ping_wait"`
	Split    *SiteSplit `toml:"split"`
	// Protocols is added to each site's own list, and to the hub's. The table of a peer cannot have it.
	Protocols []string `toml:"protocols" input:"keyword"`
	// Reach lists subnets and servers that the hub adds to each site's own reach, and to its routes.
	// The list of a peer is added to the fleet's.
	Reach []string `toml:"reach" input:"keyword"`
	// Adopt lists the servers, as HOST:PORT, whose connections the sites move into the tunnel.
	Adopt Strings `toml:"adopt"`

	// Adopted and AdoptedFrom are what a hub derives from Adopt for one site. See [Config].
	Adopted     []AdoptedServer `toml:"-"`
	AdoptedFrom []netip.Prefix  `toml:"-"`
}

// An AdoptedServer is one address of an entry in the adopt key of [Sites].
type AdoptedServer struct {
	Server netip.AddrPort `json:"server"`
	TLS    bool           `json:"tls,omitempty"` // TLS is set if the hub can terminate TLS for the server.
}

// SiteSplit is the [sites.split] table. Its keys are those of [Split], and Enabled defaults to true.
// The hub uses split mode with each site for which it is enabled, even without a [split] table.
type SiteSplit struct {
	Enabled       *bool    `toml:"enabled"`
	Window        Duration `toml:"window"`
	ConfirmWindow Duration `toml:"confirm_window"`
	Urgent        Strings  `toml:"urgent"`
	Servers       Strings  `toml:"server"`
	Heartbeat     Duration `toml:"heartbeat"`
}

// maxSiteSplitText limits the filters and servers together, so that any settings fit in one message.
const maxSiteSplitText = 4096

// Check validates the table, whose name starts the error. It enforces the limits of enrolment.
func (s *Sites) Check(name string) error {
	if s == nil {
		return nil
	}
	if len(s.Hubs) > MaxEnrolHubs+1 {
		return fmt.Errorf("[[%s.hub]] %d: expected at most %d of these tables", name, MaxEnrolHubs+2, MaxEnrolHubs+1)
	}
	for i := range s.Hubs {
		if err := s.checkHub(i); err != nil {
			return fmt.Errorf("[[%s.hub]] %d: %w", name, i+1, err)
		}
	}
	if err := cmp.Or(
		CheckEnrolPrefixes("routes", List(s.Routes)),
		s.Profile.Check(),
		s.checkProtocols(name),
		s.checkReach(),
		s.checkAdopt(),
	); err != nil {
		return fmt.Errorf("[%s]: %w", name, err)
	}
	t := s.Split
	if t == nil {
		return nil
	}
	if len(strings.Join(slices.Concat(t.Urgent, t.Servers), "")) > maxSiteSplitText {
		return fmt.Errorf("[%s.split]: urgent and server are too long: expected at most %d bytes together",
			name, maxSiteSplitText)
	}
	site := Config{Split: &Split{
		Window:        t.Window,
		ConfirmWindow: t.ConfirmWindow,
		Urgent:        t.Urgent,
		Servers:       t.Servers,
		Heartbeat:     t.Heartbeat,
	}}
	if err := site.checkSplit(); err != nil {
		return fmt.Errorf("[%s.%s", name, strings.TrimPrefix(err.Error(), "["))
	}
	return nil
}

// checkProtocols validates the port bindings of the named table. There is room for one per broker of "sheaf init".
func (s *Sites) checkProtocols(name string) error {
	switch {
	case s.Protocols == nil:
		return nil
	case name != "sites":
		return errors.New("protocols is the same for all sites: move it to [sites]")
	case len(s.Protocols) > MaxEnrolPrefixes:
		return fmt.Errorf("protocols lists %d ports: expected at most %d", len(s.Protocols), MaxEnrolPrefixes)
	}
	_, err := binding.Registry(s.Protocols)
	return err
}

// checkReach accepts only destinations for which a site can be given a route.
func (s *Sites) checkReach() error {
	if len(s.Reach) > MaxEnrolPrefixes {
		return fmt.Errorf("reach: expected at most %d entries", MaxEnrolPrefixes)
	}
	for _, entry := range s.Reach {
		route, err := tomlvalue.ParsePrefix(entry)
		if server, _ := netip.ParseAddrPort(entry); server.Port() != 0 && server.Addr().Zone() == "" {
			route = netip.PrefixFrom(server.Addr(), server.Addr().BitLen())
		} else if err != nil {
			return fmt.Errorf("reach: %q is invalid: expected a prefix like 10.3.0.0/24, an address, or ADDR:PORT", entry)
		}
		if err := CheckEnrolPrefixes("reach", []netip.Prefix{route}); err != nil {
			return err
		}
	}
	return nil
}

func (s *Sites) checkAdopt() error {
	if len(s.Adopt) > brokeraddr.MaxAdopted {
		return fmt.Errorf("adopt lists %d servers: expected at most %d", len(s.Adopt), brokeraddr.MaxAdopted)
	}
	for i, entry := range s.Adopt {
		if _, err := brokeraddr.Canonical(entry); err != nil {
			return fmt.Errorf("adopt: entry %d is invalid: %w", i+1, err)
		}
	}
	return nil
}

// checkHub validates one hub, and compares it with those before it.
func (s *Sites) checkHub(i int) error {
	hub := s.Hubs[i]
	if err := hub.Check(); err != nil {
		return err
	}
	if a, err := netip.ParseAddrPort(hub.Endpoint); err == nil && anyContains(s.Routes, a.Addr().Unmap()) {
		return fmt.Errorf(
			"endpoint = %q is inside routes, which would make a routing loop: use another endpoint or narrower routes",
			hub.Endpoint)
	}
	keys, _ := hub.Fingerprint.Parse()
	for _, other := range s.Hubs[:i] {
		switch taken, _ := other.Fingerprint.Parse(); {
		case other.Name == hub.Name:
			return fmt.Errorf("name %q appears twice: give each hub its own name", hub.Name)
		case slices.ContainsFunc(keys, func(k identity.Fingerprint) bool { return slices.Contains(taken, k) }):
			return fmt.Errorf("fingerprint is already used by %q: give each hub its own key", other.Name)
		}
	}
	return nil
}

// checkSites validates what a hub sends to its sites.
func (c *Config) checkSites() error { return c.Sites.Check("sites") }

// checkConsent validates the keys with which a site accepts settings.
func (c *Config) checkConsent() error {
	for _, word := range c.SettingsReplace {
		if word != "hubs" && word != "routes" {
			return fmt.Errorf(`settings_replace: %q is invalid: expected "hubs" or "routes"`, word)
		}
	}
	from := c.SettingsFrom
	isSource := func(p Peer) bool { return p.Endpoint != "" && (p.Name == from || p.Group == from) }
	switch {
	case from == "":
		return nil
	case !slices.ContainsFunc(c.Peers, isSource):
		return fmt.Errorf("settings_from = %q: expected the name or group of a [[peer]] table that has an endpoint", from)
	case c.StateFile == off:
		return errors.New(`settings_from needs storage for the hub's settings: remove state_file = "off"`)
	case slices.Contains(c.Carrier, peering.Plain.String()):
		return errors.New(`settings_from needs an authenticated hub: remove it, or remove carrier = ["plain"]`)
	}
	return nil
}
