package enrol

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/fleet/settings"
)

// Requests and replies are JSON. Unknown fields are ignored, and an incompatible change needs a
// new application protocol in package tunnel.

type request struct {
	Secret []byte `json:"secret"`
	Suffix string `json:"suffix,omitempty"`
	// TLS is set if the site wants to terminate TLS. Secret is then empty, so that a hub that does not
	// know this field refuses the request before it takes a use.
	TLS *tlsRequest `json:"tls,omitempty"`
	// Joined is set if the site has no token, and asks for the current grant of its key.
	Joined bool `json:"joined,omitempty"`
	siteHost
}

type tlsRequest struct {
	Secret []byte `json:"secret"`
}

var errMalformed = refusef("the request is malformed")

// parseRequest returns a valid request, with any secret in Secret.
func parseRequest(message []byte) (r request, err error) {
	if json.Unmarshal(message, &r) != nil || max(len(r.Addresses), len(r.LANs)) > maxHostAddresses {
		return r, errMalformed
	}
	if r.TLS != nil {
		r.Secret = r.TLS.Secret
	}
	if len(r.Secret) != len(secret{}) && !r.Joined {
		return r, errMalformed
	}
	return r, nil
}

// fit is like [siteHost.fit], and also checks that the site can terminate TLS if it wants to.
func (r *request) fit(g *Grant) error {
	if err := r.siteHost.fit(g); err != nil || r.TLS == nil {
		return err
	}
	return g.checkTLS()
}

// A siteHost describes the host of a site, so that the hub can refuse a grant that would not work
// there before it takes a use.
type siteHost struct {
	Addresses []netip.Addr `json:"addresses,omitempty"` // Addresses lists those of its interfaces.
	// LANs lists the networks that are attached to them.
	LANs   []netip.Prefix `json:"lans,omitempty"`
	NoIPv6 bool           `json:"no_ipv6,omitempty"`
}

// maxHostAddresses limits the addresses and the LANs in a request, and thereby its size.
const maxHostAddresses = 64

// fit removes from a grant what the host cannot use. It returns an error if nothing useful is
// left, or if the grant would take an address or a network from the host.
func (h siteHost) fit(g *Grant) error {
	if h.NoIPv6 {
		g.dropIPv6()
		if len(g.Addresses) == 0 || len(g.Routes) == 0 {
			return errors.New("the tunnel needs IPv6, which is turned off on this host")
		}
	}
	host := settings.HostNetworks{Addresses: h.Addresses, LANs: h.LANs}
	for _, p := range slices.Concat(g.Routes, hostPrefixes(g.Addresses)) {
		switch err := host.CheckRoute(p); {
		case errors.Is(err, settings.ErrInsideLAN):
			return fmt.Errorf("the tunnel's prefix %w (join --allow-overlap accepts that)", err)
		case err != nil:
			return fmt.Errorf("the tunnel's prefix %w", err)
		}
	}
	return nil
}

// A reply has one of its fields set.
type reply struct {
	Grant   *Grant   `json:"grant,omitempty"`
	Refusal *Refusal `json:"refusal,omitempty"`
}

// A Refusal is the hub's reason for not enrolling a site.
type Refusal struct {
	Reason string `json:"reason"`
	// Temporary is set if the same request may succeed without an operator's help.
	Temporary bool `json:"temporary,omitempty"`
}

func (r *Refusal) Error() string { return r.Reason }

func refusef(format string, args ...any) *Refusal {
	return &Refusal{Reason: fmt.Sprintf(format, args...)}
}

// An Assignment is what differs between the sites of one invitation.
type Assignment struct {
	Name      string       `json:"name"`
	Addresses []netip.Addr `json:"addresses"`
	// Mapped holds the prefix under which the hub sees each subnet, if the subnets are mapped.
	Mapped []netip.Prefix `json:"mapped,omitempty"`
}

// errCopiedKey is the refusal for a site that asks for another name than its key already has. That
// happens when devices are made from an image that holds a key.
func errCopiedKey(name string) error {
	return refusef("this key has already joined as %s, not with this --suffix; if this host is a copy of another, "+
		"delete its key file and any configuration beside it, and repeat the command", name)
}

// A Grant is all that a hub can tell a site. It has no way to name a file or a command.
type Grant struct {
	Assignment
	Subnets []netip.Prefix `json:"subnets,omitempty"` // Subnets lists the site's LANs.
	Routes  []netip.Prefix `json:"routes"`            // Routes lists what the site sends to the hubs.
	// Brokers lists the services that the site should be able to reach.
	Brokers    []netip.AddrPort  `json:"brokers,omitempty"`
	Transports []string          `json:"transports,omitempty"`
	Hub        string            `json:"hub"` // Hub is the name of the hub that the token pins.
	OtherHubs  []config.EnrolHub `json:"other_hubs,omitempty"`
	// Split is set if the hub uses split mode. The site then gets an empty [split] table, so that its first
	// clients do not connect in packet mode before the hub's settings arrive.
	Split bool `json:"split,omitempty"`
	// Ports lists the brokers' ports that the hub's settings add to the standard ones. The site's file gets them
	// for the same reason, and the firewall rules of a slim site need them.
	Ports []uint16 `json:"ports,omitempty"`
	// Managed lists those of Brokers to which the hub makes the TLS connections, as it does for a cloud provider's.
	Managed []netip.AddrPort `json:"managed,omitempty"`
	// NamedBroker is the broker for whose name the site may answer. Join discards it unless the site has chosen TLS.
	NamedBroker *NamedBroker `json:"named_broker,omitempty"`
	// IdentityUse is empty if the hub has no broker to present certificates to.
	IdentityUse IdentityUse `json:"identity_use,omitempty"`
}

// dropIPv6 removes every IPv6 address and prefix. It leaves the original slices unchanged.
func (g *Grant) dropIPv6() {
	is6 := func(p netip.Prefix) bool { return p.Addr().Is6() }
	for _, list := range []*[]netip.Prefix{&g.Routes, &g.Subnets, &g.Mapped} {
		*list = slices.DeleteFunc(slices.Clone(*list), is6)
	}
	g.Addresses = slices.DeleteFunc(slices.Clone(g.Addresses), netip.Addr.Is6)
	for _, list := range []*[]netip.AddrPort{&g.Brokers, &g.Managed} {
		*list = slices.DeleteFunc(slices.Clone(*list), func(b netip.AddrPort) bool { return b.Addr().Is6() })
	}
}

// maxReason is how many characters of a hub's refusal are shown.
const maxReason = 500

// parseReply returns a valid grant, or an error that wraps a *Refusal if the hub has refused.
func parseReply(b []byte) (*Grant, error) {
	var r reply
	err := json.Unmarshal(b, &r)
	switch {
	case err != nil:
	case r.Refusal != nil:
		r.Refusal.Reason = fmt.Sprintf("%.*q", maxReason, r.Refusal.Reason)
		return nil, fmt.Errorf("the hub refused: %w", r.Refusal)
	case r.Grant == nil:
		err = errors.New("it is empty")
	default:
		err = r.Grant.check()
	}
	if err != nil {
		return nil, fmt.Errorf("the hub's reply is invalid: %w", err)
	}
	return r.Grant, nil
}

// check validates a grant from an untrusted hub.
func (g *Grant) check() error {
	haveSameFamily := func(a, b netip.Prefix) bool { return a.Addr().Is6() == b.Addr().Is6() }
	switch {
	case len(g.Addresses) == 0 || len(g.Routes) == 0:
		return errors.New("it has no address or no route")
	case slices.ContainsFunc(g.Addresses, func(a netip.Addr) bool { return a.Zone() != "" }):
		return errors.New("an address has a zone")
	case len(g.Mapped) > 0 && !slices.EqualFunc(g.Mapped, g.Subnets, haveSameFamily):
		return errors.New("its mapped prefixes do not match its subnets")
	case slices.Contains(g.Ports, 0):
		return errors.New("a broker's port is 0")
	case max(len(g.Brokers), len(g.Managed), len(g.Ports)) > config.MaxEnrolPrefixes ||
		len(g.OtherHubs) > config.MaxEnrolHubs:
		return errors.New("it has too many brokers or hubs")
	}
	for _, t := range g.Transports {
		if t != "quic" && t != "tls" {
			return fmt.Errorf("transport %.20q: expected quic or tls", t)
		}
	}
	for _, b := range slices.Concat(g.Brokers, g.Managed) {
		if !contains(g.Routes, b.Addr()) {
			return fmt.Errorf("broker %q is outside the routes", b)
		}
	}
	if g.NamedBroker != nil {
		if err := g.NamedBroker.check(); err != nil {
			return err
		}
	}
	for _, hub := range g.OtherHubs {
		if err := cmp.Or(hub.Check(), checkNoLoop(g.Routes, hub.Endpoint)); err != nil {
			return err
		}
	}
	return cmp.Or(tabledir.CheckName(g.Name), tabledir.CheckName(g.Hub),
		config.CheckEnrolPrefixes("address", hostPrefixes(g.Addresses)), config.CheckEnrolPrefixes("route", g.Routes),
		config.CheckEnrolPrefixes("subnet", g.Subnets), config.CheckEnrolPrefixes("map", g.Mapped))
}
