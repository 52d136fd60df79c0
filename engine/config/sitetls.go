package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// SiteTLSBackend returns the to key of a [[tls]] table that terminates TLS at the clients' end of the
// link, so that split mode carries the decrypted bytes. For any other table, the result is invalid.
func (c *Config) SiteTLSBackend(t *TLS) netip.AddrPort {
	if !c.isSiteTLS(t) {
		return netip.AddrPort{}
	}
	return t.backendAddress()
}

// backendAddress returns the to key, or an invalid address if that has a host name.
func (t *TLS) backendAddress() netip.AddrPort {
	to, _ := netip.ParseAddrPort(t.To)
	return netip.AddrPortFrom(to.Addr().Unmap(), to.Port())
}

// isSiteTLS reports whether a table has a certificate for a server behind a peer, in split mode. A
// default route to the peer also covers this end's servers, so then the backend decides.
func (c *Config) isSiteTLS(t *TLS) bool {
	servers, _ := TLSServers(t)
	return c.Split != nil && t.Certificate != "" && slices.ContainsFunc(servers, func(s netip.AddrPort) bool {
		bits := c.peerPrefixBits(s.Addr())
		return bits > 0 || (bits == 0 && c.behindPeer(t.backendAddress().Addr()))
	})
}

func (c *Config) behindPeer(a netip.Addr) bool { return c.peerPrefixBits(a) >= 0 }

// peerPrefixBits returns the length of the longest prefix of a [[peer]] table that has the address.
// It returns a negative number if there is none, or if the address is the gateway's own.
func (c *Config) peerPrefixBits(a netip.Addr) int {
	bits := -1
	if a.IsLoopback() || (c.Terminate != nil && anyContains(c.Terminate.Prefixes, a)) ||
		(c.TUN != nil && slices.ContainsFunc(c.TUN.Address, func(p Prefix) bool { return p.Addr() == a })) {
		return bits
	}
	for i := range c.Peers {
		for _, p := range c.Peers[i].Allowed {
			if p.Contains(a) {
				bits = max(bits, p.Bits())
			}
		}
	}
	return bits
}

func (c *Config) checkSiteTLS(t *TLS) error {
	to := t.backendAddress()
	if t.Proxy {
		return errors.New("proxy cannot be used for a server behind a peer, " +
			"because a hub does not believe a site about a device's certificate: remove it, or terminate TLS at the hub")
	}
	if !c.behindPeer(to.Addr()) {
		return fmt.Errorf("to = %q: the server is behind a peer, "+
			"so expected the ADDR:PORT of an unencrypted listener or an [[upstream]] there, for example 10.2.0.10:1883",
			t.To)
	}
	servers, _ := TLSServers(t) // This was validated earlier.
	for _, s := range servers {
		switch {
		case !c.behindPeer(s.Addr()):
			return fmt.Errorf("server %v is at this end of the tunnel, and another is behind a peer: give each its own table", s)
		case s.Addr().Is4() != to.Addr().Is4():
			return fmt.Errorf(
				"server %v and to = %q differ in their IP version, but clients keep their addresses: use one table for each version",
				s, t.To)
		}
	}
	return nil
}
