package peers

import (
	"cmp"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/engine/fleet/settings"
	"sheaf/tunnel"
)

// A basis holds the settings of one gateway that decide what the link saves. Traffic from before a change of them says
// nothing about the present. It is immutable.
type basis struct {
	batching  batching
	urgent    []string
	protocols []string
	adopted   []config.AdoptedServer
}

type batching struct {
	profile                          config.Profile
	window, quiet, ackWait, pingWait config.Duration
	isSplit                          bool
	splitWindow, confirmWindow       config.Duration
}

// basisOf takes a table that package sitekeys has filled.
func basisOf(s *config.Sites) *basis {
	split := cmp.Or(s.Split, new(config.SiteSplit))
	return &basis{
		batching: batching{
			profile:       s.Profile,
			window:        s.Window,
			quiet:         s.Quiet,
			ackWait:       s.AckWait,
			pingWait:      s.PingWait,
			isSplit:       split.Enabled != nil && *split.Enabled,
			splitWindow:   split.Window,
			confirmWindow: split.ConfirmWindow,
		},
		urgent:    split.Urgent,
		protocols: s.Protocols,
		adopted:   s.Adopted,
	}
}

// outdates reports whether b differs from an earlier basis, which may be nil. The addresses of an adopted name may
// change all the time, so only a certificate that comes or goes counts.
func (b *basis) outdates(earlier *basis) bool {
	if earlier == nil {
		return false
	}

	hasFlipped := func(a config.AdoptedServer) bool {
		return slices.Contains(earlier.adopted, config.AdoptedServer{Server: a.Server, TLS: !a.TLS})
	}
	return b.batching != earlier.batching ||
		!slices.Equal(b.urgent, earlier.urgent) ||
		!slices.Equal(b.protocols, earlier.protocols) ||
		!slices.Equal(b.decryptedPorts(), earlier.decryptedPorts()) ||
		slices.ContainsFunc(b.adopted, hasFlipped)
}

// decryptedPorts returns the ports of the servers that are adopted with a certificate, sorted and each once.
func (b *basis) decryptedPorts() (ports []uint16) {
	for _, a := range b.adopted {
		if a.TLS {
			ports = append(ports, a.Server.Port())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// decrypts reports whether a server is adopted with a certificate. The basis may be nil.
func (b *basis) decrypts(server netip.AddrPort) bool {
	return b != nil && slices.Contains(b.adopted, config.AdoptedServer{Server: server, TLS: true})
}

// Decrypts reports whether this gateway or the peer has adopted a server with a certificate.
func (s *Set) Decrypts(p *Peer, server netip.AddrPort) bool {
	return s.ownBasis.Load().decrypts(server) || p.siteBasis.Load().decrypts(server)
}

// LacksConfirmWindow reports whether the peer is a site for which this hub sets no confirm_window. An operator who has
// chosen one knows the devices better than the hub does.
func (p *Peer) LacksConfirmWindow() bool {
	b := p.siteBasis.Load()
	return p.Settings.Role() == settings.RoleSite && b != nil && !b.batching.confirmWindow.Set
}

// FollowOwnSettings takes this gateway's configuration in effect. If that changes what the links save, their savings
// are judged again from now on.
func (s *Set) FollowOwnSettings(cfg *config.Config) {
	own := sitekeys.Own(cfg)
	own.Protocols = cfg.Bindings()
	own.Adopted = cfg.Adopted

	next := basisOf(own)
	earlier := s.ownBasis.Swap(next)
	if next.outdates(earlier) {
		for _, p := range s.Active() {
			p.forgetTraffic()
		}
	}
}

// followSiteSettings is like [Set.FollowOwnSettings] for the settings that this hub has for the peer.
func (p *Peer) followSiteSettings(next *basis) {
	earlier := p.siteBasis.Swap(next)
	if next.outdates(earlier) {
		p.forgetTraffic()
	}
}

// forgetTraffic restarts the evidence for the advice and for the verdict on savings.
func (p *Peer) forgetTraffic() {
	p.Usage.Restart(p.Reading())
	p.Lanes[tunnel.ClassMessages].Advisor.Restart()
}
