package enrol

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/internal/sitecert"
	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/store/setkeys"
	"sheaf/tunnel"
)

// A NamedBroker is a broker that the hub reaches by name. A site may choose to answer for that name.
type NamedBroker struct {
	Name string `json:"name"`
	Port uint16 `json:"port"` // Port is the broker's own port.
	// Backends lists the addresses at which the hub relays unencrypted connections to the broker.
	Backends []netip.AddrPort `json:"backends"`
}

const mqttsPort = 8883

// namedBroker describes the first upstream that has a host name and serves a site without TLS, or
// returns nil.
func namedBroker(cfg *config.Config, reaches func(netip.AddrPort) bool) *NamedBroker {
	for _, u := range cfg.Upstreams {
		if u.Plaintext { // A device that uses TLS does not expect its bytes to leave the hub unencrypted.
			continue
		}
		_, portText, _ := net.SplitHostPort(u.To) // The table has been validated.
		port, _ := strconv.ParseUint(portText, 10, 16)
		b := &NamedBroker{Name: strings.ToLower(strings.TrimSuffix(u.Credentials().ServerName, ".")), Port: uint16(port)}
		for _, a := range u.Addresses() {
			hasFamily := slices.ContainsFunc(b.Backends, func(other netip.AddrPort) bool { return other.Addr().Is4() == a.Addr().Is4() })
			if reaches(a) && !hasFamily && tlsTableOf(cfg, a) == nil {
				b.Backends = append(b.Backends, a)
			}
		}
		if b.check() == nil {
			return b
		}
	}
	return nil
}

// permits reports whether a site's reach includes a server at the hub's end of the tunnel.
func permits(cfg *config.Config, reach *config.Reach, server netip.AddrPort) bool {
	switch {
	case slices.Contains(reach.Services, server), contains(reach.Prefixes, server.Addr()):
		return true
	case cfg.TUN != nil && contains(config.List(cfg.Enrol.Pool), server.Addr()):
		return reach.Gateway
	}
	return reach.Local
}

// tlsTableOf returns the [[tls]] table that lists a server, or nil.
func tlsTableOf(cfg *config.Config, server netip.AddrPort) *config.TLS {
	for i := range cfg.TLS {
		if servers, _ := config.TLSServers(&cfg.TLS[i]); slices.Contains(servers, server) {
			return &cfg.TLS[i]
		}
	}
	return nil
}

// check validates what an untrusted hub has sent.
func (b *NamedBroker) check() error {
	const families = 2
	if b.Port == 0 || len(b.Backends) == 0 || len(b.Backends) > families {
		return errors.New("the broker has no port, or an invalid number of addresses")
	}
	return sitecert.CheckName(b.Name)
}

// tlsServers returns the addresses at which a site serves the TLS clients of a backend. They have the
// standard port and the broker's own, unless the hub offers something else there.
func (g *Grant) tlsServers(backend netip.AddrPort) (all []netip.AddrPort) {
	if !contains(g.Routes, backend.Addr()) {
		return nil
	}
	standard := netip.AddrPortFrom(backend.Addr(), cmp.Or(brokeraddr.TLSPort(backend.Port()), mqttsPort))
	if standard == backend || !slices.Contains(g.Brokers, standard) {
		all = append(all, standard)
	}
	own := netip.AddrPortFrom(backend.Addr(), g.NamedBroker.Port)
	if own != standard && own != backend && !slices.Contains(g.Brokers, own) {
		all = append(all, own)
	}
	return all
}

// TLSServers returns the addresses at which a site that joins with TLS answers for the named broker.
func (g *Grant) TLSServers() (all []netip.AddrPort) {
	if g.NamedBroker == nil {
		return nil
	}
	for _, backend := range g.NamedBroker.Backends {
		all = append(all, g.tlsServers(backend)...)
	}
	return all
}

// checkTLS returns the reason why a site with this grant cannot terminate TLS, or nil.
func (g *Grant) checkTLS() error {
	switch {
	case g.NamedBroker == nil:
		return errors.New("--tls needs a TLS broker with a host name, and the hub offers none to this site (see sheaf init --broker mqtts://NAME)")
	case !g.Split:
		return errors.New("--tls needs split mode (on the hub: sheaf set split.enabled=true)")
	case len(g.TLSServers()) == 0:
		return fmt.Errorf("--tls has no address for %s, because the hub offers another service on its TLS port", g.NamedBroker.Name)
	}
	return nil
}

// currentGrant answers a site that has joined earlier and asks what it has now. Its key takes the
// place of a token, and nothing changes at the hub. The caller holds mu.
func (s *Server) currentGrant(key tunnel.Fingerprint) (*Grant, error) {
	name := s.roster.NameOf(key)
	if name == "" {
		return nil, refusef("this site's key is unknown; ask for a new token")
	}
	p, err := s.roster.FilePeer(name)
	if err != nil || p == nil {
		return nil, refusef("the peer %s has no valid file in the hub's peer directory", name)
	}
	g, err := Invitation{Routes: setkeys.AccessOf(s.cfg, p.Site).Routes()}.grantOf(s.cfg, p)
	if err != nil {
		return nil, refusef("%v", err)
	}
	return g, nil
}
