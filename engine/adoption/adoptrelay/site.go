package adoptrelay

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/credentials/clientcert"
	"sheaf/engine/packet/layer4"
	"sheaf/engine/split/stream"
	"sheaf/engine/status"
	"sheaf/engine/tlsterm"
	"sheaf/engine/ways"
	"sheaf/parsers/ip"
)

// HandoverTime is how long a hub goes on serving a server after it has told a site to give it back. The site first lets
// its devices finish their handshakes, for up to 8 s, and then resets the connections itself.
const HandoverTime = 10 * time.Second

// lingerTime is how long the hub silently drops the packets to a server that was given back.
// Such packets were in flight, or come from a site that has yet to apply its new settings.
const lingerTime = time.Minute

// A Site holds what one peer may reach through adoption. The zero value has nothing. Its exported methods
// are safe for concurrent use, and take no lock.
type Site struct {
	// grants is replaced whole, under the hub's lock.
	grants atomic.Pointer[[]*grant]
	// entries is guarded by the hub's lock.
	entries []*entry
	// proofs is nil after the site's removal, and in the slim build.
	proofs atomic.Pointer[clientcert.SiteProofs]
}

// A grant lets one site connect to one address.
type grant struct {
	site   *Site
	server netip.AddrPort
	target atomic.Pointer[target]
	// ctx is cancelled when the grant ends, which resets the grant's connections.
	ctx    context.Context
	cancel context.CancelFunc
	// ending is set once the server has been given back. The hub's lock guards it.
	ending *time.Timer
	// isGivenBack says the same without the lock. The grant then still serves connections until it ends.
	isGivenBack atomic.Bool
	tls         tlsterm.Site
}

func (g *grant) hasEnded() bool { return g.ctx.Err() != nil }

func (s *Site) all() []*grant {
	if list := s.grants.Load(); list != nil {
		return *list
	}
	return nil
}

// find returns the grant for a server, which may have ended, or nil.
func (s *Site) find(server netip.AddrPort) *grant {
	for _, g := range s.all() {
		if g.server == server {
			return g
		}
	}
	return nil
}

// targetOf returns how the site's connections to a server are served, or nil if the site has not adopted that server.
func (s *Site) targetOf(server netip.AddrPort) *target {
	if g := s.find(server); g != nil && !g.hasEnded() {
		return g.target.Load()
	}
	return nil
}

// Backend returns where the hub connects for an adopted server. It reports false for any other server.
func (s *Site) Backend(server netip.AddrPort) (netip.AddrPort, bool) {
	if t := s.targetOf(server); t != nil {
		return t.backend, true
	}
	return netip.AddrPort{}, false
}

// Has reports whether a server is adopted for the site.
func (s *Site) Has(server netip.AddrPort) bool { return s.targetOf(server) != nil }

// HasAny reports whether [Site.Servers] would return a server.
func (s *Site) HasAny() bool {
	return slices.ContainsFunc(s.all(), func(g *grant) bool { return !g.isGivenBack.Load() })
}

// Servers returns the adopted servers, without those that have been given back and are still served.
func (s *Site) Servers() (all []netip.AddrPort) {
	for _, g := range s.all() {
		if !g.isGivenBack.Load() {
			all = append(all, g.server)
		}
	}
	return all
}

// Decrypts reports whether the hub has the session keys of the site's connections to a server.
func (s *Site) Decrypts(server netip.AddrPort) bool {
	t := s.targetOf(server)
	return t != nil && t.hasKeys
}

// DecryptsAny reports whether [Site.Decrypts] is true for any server.
func (s *Site) DecryptsAny() bool { return slices.ContainsFunc(s.Servers(), s.Decrypts) }

// Permits reports whether a packet belongs to a TCP connection with an adopted server. For a while after
// a give-back, it still permits the resets with which the site ends its connections to the hub's own host.
func (s *Site) Permits(h *ip.Header) bool {
	if len(s.all()) == 0 {
		return false
	}
	_, server, _ := layer4.ConnectionOf(h)
	g := s.find(server)
	return g != nil && (!g.hasEnded() || (g.target.Load().isOnHost && isReset(h)))
}

// isReset reports whether a packet is a host's TCP reset, which can neither open a connection nor carry data.
func isReset(h *ip.Header) bool {
	return layer4.TCPFlags(h)&(header.TCPFlagRst|header.TCPFlagSyn) == header.TCPFlagRst && !stream.IsSegment(h.Packet)
}

// HasGivenBack reports whether a packet is for a server that the site has given back within the last lingerTime.
func (s *Site) HasGivenBack(h *ip.Header) bool {
	_, server, _ := layer4.ConnectionOf(h)
	g := s.find(server)
	return g != nil && g.hasEnded()
}

// grant gives a site exactly these targets. The other grants end after the delay. The caller holds mu.
func (h *Hub) grant(s *Site, targets []*target, delay time.Duration) {
	var next []*grant
	for _, t := range targets {
		g := s.find(t.server)
		if g == nil || g.hasEnded() {
			g = &grant{site: s, server: t.server}
			g.ctx, g.cancel = context.WithCancel(context.Background())
		}
		if g.ending != nil {
			g.ending.Stop()
			g.ending = nil
		}
		g.isGivenBack.Store(false)
		g.target.Store(t)
		next = append(next, g)
	}
	for _, g := range s.all() {
		if slices.ContainsFunc(targets, func(t *target) bool { return t.server == g.server }) {
			continue
		}
		next = append(next, g)
		if g.ending == nil {
			g.isGivenBack.Store(true)
			h.endAfter(s, g, delay)
		}
	}
	s.grants.Store(&next)
}

// endAfter ends a grant after a delay, and forgets it later. The caller holds mu.
func (h *Hub) endAfter(s *Site, g *grant, delay time.Duration) {
	next := func() { h.endAfter(s, g, 0) }
	if delay == 0 {
		g.cancel()
		delay = lingerTime
		next = func() {
			rest := slices.DeleteFunc(slices.Clone(s.all()), func(other *grant) bool { return other == g })
			s.grants.Store(&rest)
		}
	}
	var timer *time.Timer
	timer = time.AfterFunc(delay, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if g.ending == timer { // The server may have been adopted again.
			next()
		}
	})
	g.ending = timer
}

// Entry returns the item of the adopt key that a server belongs to, or "". It also reports whether the hub gets the
// server's TLS session keys.
func (s *Site) Entry(server netip.AddrPort) (name string, hasKeys bool) {
	if t := s.targetOf(server); t != nil {
		return t.entry.server, t.hasKeys
	}
	return "", false
}

// checkSigning returns why the site must get no signature for a target's certificate, or nil.
func (s *Site) checkSigning(t *target, leaf *x509.Certificate) error {
	switch t.signing {
	case signAlways:
		return nil
	case signNever:
		return tlsterm.ErrSigningOff
	}
	var servers []string
	for _, g := range s.all() {
		if !g.hasEnded() {
			servers = append(servers, g.target.Load().entry.server, g.server.String())
		}
	}
	return brokercert.CheckNames(leaf, servers, t.entry.soleAddresses(leaf))
}

// StandsIn reports whether the hub has the certificate of one of the site's servers.
func (s *Site) StandsIn(server netip.AddrPort) bool {
	t := s.targetOf(server)
	return t != nil && t.standIn != nil
}

// Ways counts the site's devices on each way through the tunnel, for the servers whose certificate the hub has.
func (s *Site) Ways() (all []status.WayCount) {
	for _, g := range s.all() {
		if s.StandsIn(g.server) && !g.isGivenBack.Load() {
			all = append(all, g.tls.Ways()...)
		}
	}
	return all
}

// Lockouts returns the site's devices that have lately failed on every way through the tunnel, by server.
func (s *Site) Lockouts() map[netip.AddrPort][]ways.Lockout {
	var all map[netip.AddrPort][]ways.Lockout
	for _, g := range s.all() {
		list := g.tls.Lockouts()
		if len(list) == 0 || g.isGivenBack.Load() {
			continue
		}
		if all == nil {
			all = map[netip.AddrPort][]ways.Lockout{}
		}
		all[g.server] = list
	}
	return all
}

// Reconnect makes the site's devices try the cheapest way through the tunnel. It returns how many connections will be
// reset.
func (s *Site) Reconnect() (connections int) {
	if proved := s.proofs.Load(); proved != nil {
		proved.DismissAll()
	}
	for _, g := range s.all() {
		if t := g.target.Load(); t.hasStandIn() && !g.hasEnded() {
			connections += t.standIn.Reconnect(&g.tls)
		}
	}
	return connections
}

// CrossingTLS says why the site does not terminate its devices' TLS to an adopted server whose session keys the
// hub gets. It returns "" if no reason is known.
func (s *Site) CrossingTLS() string {
	for _, g := range s.all() {
		if clause := s.crossing(g); clause != "" && !g.isGivenBack.Load() {
			return fmt.Sprintf("TLS to %s %s", g.target.Load().entry.server, clause)
		}
	}
	return ""
}

func (s *Site) crossing(g *grant) string {
	t := g.target.Load()
	switch {
	case !t.hasKeys:
		return ""
	case !t.hasStandIn():
		return "crosses the link, because a [[tls]] table serves it"
	}
	if leaf := t.standIn.Leaf(); leaf != nil {
		if err := s.checkSigning(t, leaf); err != nil {
			return tlsterm.AtHub(err)
		}
	}
	return g.tls.Crossing()
}
