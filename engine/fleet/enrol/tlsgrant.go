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
	"sheaf/engine/config/setkeys"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/brokeraddr"
	"sheaf/tunnel"
)

// A NamedBroker is a broker that the hub reaches by name. A site may choose to answer for that name.
type NamedBroker struct {
	Name string `json:"name"`
	Port uint16 `json:"port"` // Port is the broker's own port.
	// Backends lists the addresses at which the hub relays unencrypted connections to the broker.
	Backends []netip.AddrPort `json:"backends"`
	// Passthrough lists the addresses at which the hub relays TLS for the name, to the same port of the provider.
	Passthrough []netip.AddrPort `json:"passthrough,omitempty"`
	// ALPN lists the protocols that the hub offers to the broker.
	ALPN []string `json:"alpn,omitempty"`
}

const (
	mqttsPort = 8883
	httpsPort = 443
)

// mqttProtocols are the ALPN names of MQTT. IANA has registered the second, which AWS uses for custom authorizers.
var mqttProtocols = []string{"x-amzn-mqtt-ca", "mqtt"}

// namedBroker describes the first upstream that has a host name and serves a site without TLS, or
// returns nil.
func namedBroker(cfg *config.Config, reaches func(netip.AddrPort) bool) *NamedBroker {
	for _, u := range cfg.Upstreams {
		if u.Plaintext || u.Passthrough {
			// A device that uses TLS does not expect its bytes to leave the hub unencrypted.
			continue
		}
		b := new(NamedBroker)
		b.Name, b.Port = nameAndPort(&u)
		for _, a := range u.Addresses() {
			hasFamily := slices.ContainsFunc(b.Backends, func(other netip.AddrPort) bool {
				return other.Addr().Is4() == a.Addr().Is4()
			})
			if reaches(a) && !hasFamily && tlsTableOf(cfg, a) == nil {
				b.Backends = append(b.Backends, a)
			}
		}
		if b.check() == nil {
			b.Passthrough = b.passthroughIn(cfg, reaches)
			b.ALPN = u.ALPN
			return b
		}
	}
	return nil
}

// nameAndPort returns the server of a valid upstream.
func nameAndPort(u *config.Upstream) (string, uint16) {
	_, portText, _ := net.SplitHostPort(u.To)
	port, _ := strconv.ParseUint(portText, 10, 16)
	return strings.ToLower(strings.TrimSuffix(u.Credentials().ServerName, ".")), uint16(port)
}

// passthroughIn returns the ports beside the backends at which a hub passes a site's TLS for the name through.
func (b *NamedBroker) passthroughIn(cfg *config.Config, reaches func(netip.AddrPort) bool) (all []netip.AddrPort) {
	for _, u := range cfg.Upstreams {
		if name, _ := nameAndPort(&u); !u.Passthrough || name != b.Name {
			continue
		}
		for _, a := range u.Addresses() {
			isBeside := slices.ContainsFunc(b.Backends, func(backend netip.AddrPort) bool {
				return backend.Addr() == a.Addr()
			})
			if isBeside && reaches(a) && len(all) < config.MaxEnrolPrefixes {
				all = append(all, a)
			}
		}
	}
	return all
}

// isPassthrough reports whether an upstream with passthrough lists a server.
func isPassthrough(cfg *config.Config, server netip.AddrPort) bool {
	return slices.ContainsFunc(cfg.Upstreams, func(u config.Upstream) bool {
		return u.Passthrough && slices.Contains(u.Addresses(), server)
	})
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
	if len(b.Passthrough) > config.MaxEnrolPrefixes {
		return errors.New("the broker has too many other ports")
	}
	return checkHostName(b.Name)
}

// A siteServer is an address at which a site answers for the named broker.
type siteServer struct {
	address, to netip.AddrPort
	// isShared means that the provider serves more than MQTT on the port, so the site answers only some ALPN names.
	isShared bool
}

// siteServers returns where a site serves the TLS clients of a backend. These are the standard port, the broker's own,
// and the port of HTTPS for MQTT with ALPN, unless the hub offers something else there.
func (g *Grant) siteServers(backend netip.AddrPort) (all []siteServer) {
	if !contains(g.Routes, backend.Addr()) {
		return nil
	}
	b := g.NamedBroker
	standard := netip.AddrPortFrom(backend.Addr(), cmp.Or(brokeraddr.TLSPort(backend.Port()), mqttsPort))
	if standard == backend || !slices.Contains(g.Brokers, standard) {
		all = append(all, siteServer{address: standard, to: backend})
	}
	ports := []uint16{b.Port}
	if standard.Port() == mqttsPort && b.Port != httpsPort {
		ports = append(ports, httpsPort)
	}
	for _, port := range ports {
		switch a := netip.AddrPortFrom(backend.Addr(), port); {
		case a == standard, a == backend, slices.Contains(g.Brokers, a):
		case slices.Contains(b.Passthrough, a):
			all = append(all, siteServer{address: a, to: a, isShared: true})
		default: // The hub can only connect to the broker's own port.
			all = append(all, siteServer{address: a, to: backend, isShared: port != b.Port})
		}
	}
	return all
}

// protocols returns the ALPN names that a site answers on a shared port.
// It leaves out those that a file could not hold.
func (b *NamedBroker) protocols() []string {
	const (
		maxProtocols = 16
		maxLength    = 255
	)
	all := slices.Clone(mqttProtocols)
	for _, name := range b.ALPN {
		isPlain := name != "" && len(name) <= maxLength && strconv.QuoteToASCII(name) == `"`+name+`"`
		if isPlain && !slices.Contains(all, name) && len(all) < maxProtocols {
			all = append(all, name)
		}
	}
	return all
}

// TLSServers returns the addresses at which a site that joins with TLS answers for the named broker.
func (g *Grant) TLSServers() (all []netip.AddrPort) {
	if g.NamedBroker == nil {
		return nil
	}
	for _, backend := range g.NamedBroker.Backends {
		for _, s := range g.siteServers(backend) {
			all = append(all, s.address)
		}
	}
	return all
}

// hasMainServer reports whether the site answers on the standard port or on the broker's own.
func (g *Grant) hasMainServer() bool {
	return slices.ContainsFunc(g.TLSServers(), func(a netip.AddrPort) bool {
		return a.Port() != httpsPort || g.NamedBroker.Port == httpsPort
	})
}

// checkTLS returns the reason why a site with this grant cannot terminate TLS, or nil.
func (g *Grant) checkTLS() error {
	switch {
	case g.NamedBroker == nil:
		return errors.New(
			"--tls needs a TLS broker with a host name, and the hub offers none to this site " +
				"(see 'sheaf init --broker mqtts://NAME')")
	case !g.Split:
		return advice.Errorf("--tls needs split mode; run on the hub: %s",
			advice.On("the hub", "sudo sheaf set split.enabled=true"))
	case !g.hasMainServer():
		return fmt.Errorf("--tls has no address for %s, because the hub offers another service on its TLS port",
			g.NamedBroker.Name)
	}
	return nil
}

// currentGrant answers a site that has joined earlier and asks what it has now. Its key takes the
// place of a token, and nothing changes at the hub. The caller holds mu.
func (s *Server) currentGrant(key tunnel.Fingerprint) (*Grant, error) {
	if s.cfg.Enrol == nil {
		return nil, errDisabled
	}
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
