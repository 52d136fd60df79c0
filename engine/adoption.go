package engine

import (
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/internal/adoption/adoptrelay"
	"sheaf/engine/internal/host/hostconns"
	hostdial "sheaf/internal/base/dial"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// This file connects a hub's side of adoption to the gateway.

// minStackMTU is the minimum for IPv6 (RFC 8200 section 5). Segments respect a client's smaller MSS.
const minStackMTU = 1280

// openAdoption creates the relay for adopted servers, which opens nothing until a site has one. The network may be nil.
func (g *Gateway) openAdoption(network tunnel.Network) {
	var file, proofs string
	if bills := config.BillsPath(g.cfg); bills != "" { // Like the bills, the addresses outlast a change of key.
		stem := strings.TrimSuffix(bills, ".bills")
		file, proofs = stem+".adopted", stem+".proofs"
	}
	var keyLog io.Writer
	if g.cfg.Listen != "" && netstack.HasStack {
		keyLog = g.tlsKeys.Writer()
	}
	g.adoption = adoptrelay.New(adoptrelay.Config{
		Start: g.cfg, File: file, Proofs: proofs, Network: serverNetwork(network), KeyLog: keyLog,
		Stack: g.relayStackConfig(),
		SiteOf: func(client netip.Addr) *adoptrelay.Site {
			if p := g.router.SoleSource(client); p != nil {
				return &p.Adopted
			}
			return nil
		},
		Owner: g.router.ShareOf, IsOwn: g.router.IsOwn, Changed: g.reassignAdopted, Log: g.log,
	})
	g.closers.push(g.adoption.Close)
	g.local.adoption = g.adoption
}

// relayStackConfig describes a stack whose connections to adopted servers cross the tunnel.
func (g *Gateway) relayStackConfig() netstack.StackConfig {
	return netstack.StackConfig{MTU: max(config.MTU(g.cfg), minStackMTU), Memory: g.cfg.Memory.Connections, Pool: g.local.pool}
}

// A resolver is a network that has a DNS of its own.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// serverNetwork returns the given network, or the host's if that is nil.
func serverNetwork(network tunnel.Network) adoptrelay.Network {
	n := adoptrelay.Network{Lookup: net.DefaultResolver.LookupNetIP, Dial: hostdial.TCP, Source: tunnel.HostNetwork{}.Source}
	if network != nil {
		n.Source = network.Source
		n.Dial = func(ctx context.Context, address string) (net.Conn, error) { return network.DialTCP(ctx, address, 0) }
	}
	if r, ok := network.(resolver); ok {
		n.Lookup = r.LookupNetIP
	}
	return n
}

// reassignAdopted passes changed addresses to the parsers, to split mode and to the sites.
func (g *Gateway) reassignAdopted() {
	g.reloadMu.Lock()
	defer g.reloadMu.Unlock()
	for _, err := range []error{g.configureBrokers(g.inEffect()), g.roster.Reassign()} {
		if err != nil {
			g.log.Warn("cannot apply the addresses of the adopted servers", "err", err)
		}
	}
}

// NATTargets returns where this host's NAT rules have led the recent connections to a server, by client. It needs
// root, and knows nothing unless the kernel tracks connections.
//
// Deprecated: Only sheaf itself needs this.
func NATTargets(server netip.AddrPort) map[netip.AddrPort]netip.AddrPort {
	const maxClients = 1 << 16
	targets := map[netip.AddrPort]netip.AddrPort{}
	_ = hostconns.Tracked(func(c hostconns.Conn) { // A kernel that tracks nothing has no NAT rule either.
		if c.Server == server && c.Target != server && len(targets) < maxClients {
			targets[c.Client] = c.Target
		}
	})
	return targets
}

// carryAdopted sends the relay's packets to the sites, until the relay is closed.
func (g *Gateway) carryAdopted() {
	if stack := g.adoption.AwaitStack(); stack != nil {
		_ = g.outbound.run(input{stack, fromHost}) // The port fails only when it is closed.
	}
}

// adoptedAtHub returns the servers that this gateway's hub has adopted for it, and those of them whose TLS that hub decrypts.
func adoptedAtHub(cfg *Config) (all, decrypted []netip.AddrPort) {
	for _, a := range cfg.Adopted {
		all = append(all, a.Server)
		if a.TLS {
			decrypted = append(decrypted, a.Server)
		}
	}
	return all, decrypted
}

// decryptAdopted replaces the servers whose session keys this gateway gets from its hub.
func (g *Gateway) decryptAdopted(servers []netip.AddrPort) {
	g.tlsKeys.SetAdopted(servers)
	if len(servers) == 0 || !g.tlsKeys.HasServers() {
		return
	}
	for _, p := range g.peers.Active() {
		p.OfferDecryption()
	}
}

func portsOf(servers ...[]netip.AddrPort) (ports []uint16) {
	for _, server := range slices.Concat(servers...) {
		ports = append(ports, server.Port())
	}
	return ports
}
