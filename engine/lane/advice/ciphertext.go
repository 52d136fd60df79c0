package advice

import (
	"net/netip"

	"sheaf/parsers"
	"sheaf/tunnel"
)

// maxLead limits how many bytes a server's lead can reach, so that another server soon takes its place.
const maxLead = 64 << 10

// Ciphertext describes the TLS application data that has crossed the link without being decrypted.
type Ciphertext struct {
	// Bytes counts all of it.
	Bytes uint64
	// Server has had most of it lately. IsHere is set if it is at this gateway's end.
	Server netip.AddrPort
	IsHere bool
	// Unbroken counts the server's bytes since one of its records was last decrypted.
	Unbroken uint64

	lead int
}

// add counts a frame. It finds the server with Boyer and Moore's majority vote.
func (c *Ciphertext) add(d tunnel.Direction, f *Frame) {
	c.Bytes += uint64(f.encrypted)
	if f.encrypted > 0 {
		server, isSource := serverOf(&f.encryptedFlow)
		c.vote(server, isSource == (d == tunnel.Sent), f.encrypted)
	}
	if f.decryptedFlow.Version == 0 {
		return
	}
	if server, _ := serverOf(&f.decryptedFlow); server == c.Server {
		c.Unbroken = 0
		c.lead = 0
	}
}

func (c *Ciphertext) vote(server netip.AddrPort, isHere bool, n int) {
	switch {
	case server == c.Server:
		c.Unbroken += uint64(n)
		c.lead = min(c.lead+n, maxLead)
	case n <= c.lead:
		c.lead -= n
	default:
		c.Server = server
		c.IsHere = isHere
		c.Unbroken = uint64(n)
		c.lead = n - c.lead
	}
}

// serverOf returns the end of a flow with the lower port, because ephemeral ports are high (RFC 6335 section 6).
func serverOf(k *parsers.FlowKey) (server netip.AddrPort, isSource bool) {
	address := k.Dst
	port := k.DstPort
	isSource = k.SrcPort < k.DstPort
	if isSource {
		address = k.Src
		port = k.SrcPort
	}
	if k.Version == 4 {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(address[:4])), port), isSource
	}
	return netip.AddrPortFrom(netip.AddrFrom16(address), port), isSource
}

// Ciphertext returns what has stayed encrypted so far. The Advisor may be nil.
func (a *Advisor) Ciphertext() Ciphertext {
	if a == nil {
		return Ciphertext{}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ciphertext
}
