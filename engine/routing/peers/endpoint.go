package peers

import "net/netip"

// Endpoint returns the configured endpoint, or "". It takes no lock.
func (p *Peer) Endpoint() string { return p.Expected().endpoint }

// Remote returns the peer's outer address, or the zero value unless it is connected.
func (p *Peer) Remote() netip.AddrPort {
	link := p.Tunnel.Status()
	if !link.Connected {
		return netip.AddrPort{}
	}
	remote, _ := netip.ParseAddrPort(link.Remote.String())
	return netip.AddrPortFrom(remote.Addr().Unmap().WithZone(""), remote.Port())
}

// SetEndpointFault sets or clears the problem with the name of a peer's endpoint.
func (s *Set) SetEndpointFault(name, fault string) {
	if p := s.ByName(name); p != nil {
		p.EndpointFault.Store(&fault)
	}
}
