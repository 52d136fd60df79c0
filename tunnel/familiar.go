package tunnel

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// Two things tell that a call is likely a peer's before it has proved a key: where it
// comes from, and a token. Both get it a better place among the half-open ones, and
// nothing else.

// networkOf returns what one party is taken to have of addresses: a /32 or a /64.
func networkOf(a netip.Addr) netip.Prefix {
	a = a.Unmap()
	network, _ := a.Prefix(min(a.BitLen(), 64)) // the length fits
	return network
}

// addrPortOf returns a socket's address, of UDP or TCP, with IPv4 as such and not mapped into
// IPv6; zero for any other.
func addrPortOf(a net.Addr) netip.AddrPort {
	if a, ok := a.(interface{ AddrPort() netip.AddrPort }); ok {
		addr := a.AddrPort()
		return netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
	}
	return netip.AddrPort{}
}

// hostOf returns its IP address.
func hostOf(a net.Addr) netip.Addr { return addrPortOf(a).Addr() }

// networks are the last few in which a peer was found. The zero value is none.
type networks struct {
	mu   sync.Mutex
	last []netip.Prefix // at most maxAddresses, the latest last
}

func (n *networks) add(a netip.Addr) {
	network := networkOf(a)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last = append(slices.DeleteFunc(n.last, func(o netip.Prefix) bool { return o == network }), network)
	n.last = n.last[max(len(n.last)-maxAddresses, 0):]
}

func (n *networks) has(network netip.Prefix) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Contains(n.last, network)
}

// locate looks up the peer's endpoint, so that calls from there are familiar.
func (p *Peer) locate() {
	ctx, cancel := context.WithTimeout(p.ctx, p.t.cfg.DialTimeout)
	defer cancel()
	_, _ = p.resolve(ctx) // calls tell what is wrong with it
}

// newCaller returns a call that comes in, in the share that its address gets it.
func (t *Tunnel) newCaller(from net.Addr, proven bool) *caller {
	c := &caller{roster: t.roster.Load()}
	if !proven {
		return c
	}
	c.share, c.source.network = strange, networkOf(hostOf(from))
	for _, p := range c.roster.peers {
		if p.authenticatedAt.has(c.source.network) || p.configuredAt.has(c.source.network) {
			c.share = familiar
			break
		}
	}
	return c
}

// A token shows that the caller knows a peer's fingerprint, as mac1 of WireGuard does
// with a public key: 8 random bytes, and the first 8 of the SHA-256 of the caller's
// fingerprint and those. It is the second protocol that a ClientHello offers, in
// hexadecimal. It needs no earlier connection and no clock, holds at any address, and
// does not tell an onlooker who calls; who sees one can repeat it.
const tokenHalf = 8

func newToken(own Fingerprint) string {
	var nonce [tokenHalf]byte
	rand.Read(nonce[:]) // never fails
	sum := tokenSum(own, nonce)
	return hex.EncodeToString(append(nonce[:], sum[:tokenHalf]...))
}

func tokenSum(f Fingerprint, nonce [tokenHalf]byte) [sha256.Size]byte {
	var b [len(f) + tokenHalf]byte
	copy(b[copy(b[:], f[:]):], nonce[:])
	return sha256.Sum256(b[:])
}

// bearer returns the peer whose token is among the protocols of a ClientHello, or nil.
func (r *roster) bearer(protocols []string) *Peer {
	if len(protocols) < 2 {
		return nil
	}
	b, err := hex.DecodeString(protocols[1])
	if err != nil || len(b) != 2*tokenHalf {
		return nil
	}
	for f, p := range r.known {
		if sum := tokenSum(f, [tokenHalf]byte(b)); subtle.ConstantTimeCompare(sum[:tokenHalf], b[tokenHalf:]) == 1 {
			return p
		}
	}
	return nil
}
