package peers

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/adoption/adoptrelay"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// siteTable returns the site table for a peer's settings, which is nil if the fleet's table says all. It first
// lets the peer reach its adopted servers. Its settings will wait for the delay.
func (s *Set) siteTable(cfg *config.Config, table *config.Peer, p *Peer, delay time.Duration) *config.Sites {
	if s.adoption == nil {
		return table.Site
	}
	decrypted := p.Adopted.DecryptsAny()
	s.adoption.Identify(&p.Adopted, table.Fingerprint)
	adopted := s.adoption.Assign(&p.Adopted, setkeys.Adopted(cfg, table.Site), delay+adoptrelay.HandoverTime)
	if !decrypted && p.Adopted.DecryptsAny() {
		p.OfferDecryption()
	}
	if len(adopted) == 0 {
		return table.Site
	}
	site := *cmp.Or(table.Site, new(config.Sites))
	site.Adopted = adopted
	site.AdoptedFrom = ownSubnets(table)
	if len(site.AdoptedFrom) > settings.MaxAdoptedFrom {
		s.log.Warn("the site has too many subnets; devices in the last ones keep their direct path",
			"peer", p.Name, "limit", settings.MaxAdoptedFrom)
	}
	return &site
}

// ownSubnets returns a peer's subnets in the addresses that its hosts have.
func ownSubnets(table *config.Peer) []netip.Prefix {
	subnets := config.List(table.Allowed)
	var mapped []netip.Prefix
	for remote, local := range table.Map {
		subnets = slices.DeleteFunc(subnets, func(p netip.Prefix) bool { return p == setkeys.RouteTo(local) })
		mapped = append(mapped, setkeys.RouteTo(remote))
	}
	return append(subnets, mapped...)
}

// OfferDecryption starts a new epoch if the current one cannot carry decrypted TLS.
func (p *Peer) OfferDecryption() { p.Lanes[tunnel.ClassMessages].RenewForTLS() }

// Paths returns what a site with adopted servers has said about its paths, or nil if they are unknown.
func (p *Peer) Paths() *status.Paths {
	if len(p.Adopted.Servers()) == 0 {
		return nil
	}
	return p.Settings.Paths()
}

// IsAdoptingSite reports whether the peer has taken, or may yet take, adopted servers from this hub.
func (p *Peer) IsAdoptingSite() bool {
	if len(p.Adopted.Servers()) == 0 {
		return false
	}
	return p.Fault() != nil || p.Settings.Role() == settings.RoleSite
}

// RequestReconnect asks a site to return its devices from the direct path to the tunnel, and adds the outcome to r.
// It ignores a peer without adopted servers.
func (p *Peer) RequestReconnect(r *status.DirectReturn) {
	switch paths := p.Paths(); {
	case !p.IsAdoptingSite():
	case p.Fault() != nil, paths == nil:
		r.Offline++
	case p.Settings.RequestReconnect():
		r.Asked++
		r.Devices += paths.Direct
	default:
		r.Offline++
	}
}
