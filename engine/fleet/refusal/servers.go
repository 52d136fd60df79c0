package refusal

import (
	"net/netip"
	"slices"
)

// A Server is what a site remembers about an adopted server with a private address, so that it can block the direct
// path before its gateway has started.
type Server struct {
	Address netip.AddrPort `json:"address"`
	// From lists the subnets that the site has steered to the server.
	From []netip.Prefix `json:"from,omitempty"`
	// HasTLS and HasUnencrypted say which kinds of connection the site has seen.
	HasTLS         bool `json:"tls,omitempty"`
	HasUnencrypted bool `json:"unencrypted,omitempty"`
}

// Equal reports whether two records have the same content.
func (s Server) Equal(other Server) bool {
	hasSameTraffic := s.HasTLS == other.HasTLS && s.HasUnencrypted == other.HasUnencrypted
	return s.Address == other.Address && slices.Equal(s.From, other.From) && hasSameTraffic
}

func (s Server) isValid() bool {
	isForeign := func(p netip.Prefix) bool { return !p.IsValid() || p.Addr().Is4() != s.Address.Addr().Is4() }
	return s.Address.IsValid() && s.Address.Port() != 0 && !slices.ContainsFunc(s.From, isForeign)
}

// Servers returns the list of the last call of [Guard.SetServers], in this run or an earlier one.
// The caller must not modify it.
func (g *Guard) Servers() []Server {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.servers
}

// SetServers replaces the adopted servers in the guard's file, and takes ownership of the list.
func (g *Guard) SetServers(servers []Server) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !slices.EqualFunc(servers, g.servers, Server.Equal) {
		g.servers = servers
		g.unsaved = true
		g.wake()
	}
}
