package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"sheaf/engine/config/tabledir"
	"sheaf/tunnel/peering"
)

// Enrol is the [enrol] table, which lets sites join with a token.
type Enrol struct {
	Directory string     `toml:"directory"`             // Directory holds the invitations.
	Name      string     `toml:"name"`                  // Name is what sites call this hub.
	Endpoint  string     `toml:"endpoint"`              // Endpoint is the address that sites dial.
	Pool      Prefixes   `toml:"pool"`                  // Each site gets one address from each prefix.
	Routes    Prefixes   `toml:"routes"`                // Routes lists what sites send through the tunnel.
	Reach     []string   `toml:"reach" input:"keyword"` // Reach becomes the reach key of new peers.
	Hubs      []EnrolHub `toml:"hub"`
}

// EnrolHub is an [[enrol.hub]] table, which describes a further hub that new sites may use.
type EnrolHub struct {
	Name        string       `toml:"name" json:"name"`
	Fingerprint Fingerprints `toml:"fingerprint" json:"fingerprint"`
	Endpoint    string       `toml:"endpoint" json:"endpoint"`
}

// These limits keep the hub's reply within [sheaf/tunnel.MaxEnrolMessage].
//
// Only sheaf itself needs them.
const (
	MaxEnrolPrefixes = 32 // This applies to each list.
	MaxEnrolHubs     = 12
)

const (
	maxPublicEndpoint = 255 // A token has one byte for the length.
	// minEnrolBits keeps a hub from giving sites a default route.
	minEnrolBits = 8
)

// HubName returns the name that sites give this hub.
func (e *Enrol) HubName() string { return cmp.Or(e.Name, "hub") }

// checkEnrol validates the [enrol] table, if there is one.
func (c *Config) checkEnrol() error {
	e := c.Enrol
	if e == nil {
		return nil
	}
	transports, _ := Transports(c) // Its error is reported separately.
	switch {
	case c.Listen == "" || c.PeersDir == "":
		return errors.New("[enrol] needs listen and peers_dir: set both above the first table")
	case slices.Contains(transports, peering.Plain):
		return errors.New(`[enrol] needs an encrypted transport: remove it, or remove carrier = ["plain"]`)
	case len(e.Hubs) > MaxEnrolHubs:
		return fmt.Errorf("[[enrol.hub]] %d: expected at most %d of these tables", MaxEnrolHubs+1, MaxEnrolHubs)
	}
	if err := e.check(); err != nil {
		return fmt.Errorf("[enrol]: %w", err)
	}
	names := map[string]bool{e.HubName(): true}
	for i, hub := range e.Hubs {
		if err := hub.Check(); err != nil {
			return fmt.Errorf("[[enrol.hub]] %d: %w", i+1, err)
		}
		if names[hub.Name] {
			return fmt.Errorf("[[enrol.hub]] %d: name %q appears twice: give each hub its own name", i+1, hub.Name)
		}
		names[hub.Name] = true
	}
	return nil
}

func (e *Enrol) check() error {
	switch {
	case e.Directory == "":
		return errors.New(`directory is missing: name one for the invitations, such as "/var/lib/sheaf/invitations"`)
	case len(e.Pool) == 0 || len(e.Pool) > 2 || (len(e.Pool) == 2 && e.Pool[0].Addr().Is4() == e.Pool[1].Addr().Is4()):
		return errors.New(`pool: expected a prefix for the sites' tunnel addresses, such as "10.99.0.0/16", or one for each IP version`)
	case len(e.Routes) == 0:
		return errors.New("routes is missing: list the prefixes that sites send to this hub")
	case len(e.Reach) > MaxEnrolPrefixes:
		return fmt.Errorf("reach: expected at most %d entries", MaxEnrolPrefixes)
	}
	_, err := ParseReach(e.Reach)
	return cmp.Or(err, tabledir.CheckName(e.HubName()), CheckPublicEndpoint(e.Endpoint),
		CheckEnrolPrefixes("pool", List(e.Pool)), CheckEnrolPrefixes("routes", List(e.Routes)))
}

// Check validates the description of a hub.
func (h EnrolHub) Check() error {
	_, err := h.Fingerprint.Parse()
	return cmp.Or(tabledir.CheckName(h.Name), err, CheckPublicEndpoint(h.Endpoint))
}

// CheckEnrolPrefixes validates a list of prefixes that a hub passes to sites. The error starts
// with key.
//
// Only sheaf itself needs this.
func CheckEnrolPrefixes(key string, all []netip.Prefix) error {
	if len(all) > MaxEnrolPrefixes {
		return fmt.Errorf("%s: expected at most %d prefixes", key, MaxEnrolPrefixes)
	}
	for i, p := range all {
		switch {
		case p.Bits() < minEnrolBits || !p.Addr().IsGlobalUnicast() || p.Addr().Is4In6():
			return fmt.Errorf("%s %v: expected a unicast prefix of length %d or more", key, p, minEnrolBits)
		case p != p.Masked():
			return fmt.Errorf("%s %v has host bits set: did you mean %v?", key, p, p.Masked())
		case slices.Contains(all[:i], p):
			return fmt.Errorf("%s %v appears twice: write it once", key, p)
		}
	}
	return nil
}

// CheckPublicEndpoint validates an endpoint that must mean the same on other hosts.
//
// Only sheaf itself needs this.
func CheckPublicEndpoint(endpoint string) error {
	host, port, _ := net.SplitHostPort(endpoint)
	valid := host != "" && strings.Trim(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-") == ""
	if a, err := netip.ParseAddr(host); err == nil {
		valid = a.Zone() == "" && !a.IsUnspecified()
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || !valid || len(endpoint) > maxPublicEndpoint {
		return fmt.Errorf(
			"endpoint = %q: expected the HOST:PORT that sites dial, such as gw.example.net:4747, in at most %d bytes",
			endpoint, maxPublicEndpoint)
	}
	return nil
}
