package peers

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/observe"
	"sheaf/tunnel"
)

// Expectations holds what the configuration says about the traffic to a peer.
type Expectations struct {
	endpoint string
	Window   time.Duration
	// forwards leads to the servers of the [[forward]] tables, whose clients are refused before they reach the tunnel.
	forwards []observe.Path
	// Adopted lists the servers that this hub has adopted for the peer, since AdoptedAt.
	Adopted   []netip.AddrPort
	AdoptedAt time.Time
	// Named lists the addresses that stand for a managed broker, and Passthrough those of them with
	// other ports that stay encrypted.
	Named, Passthrough []netip.Addr
}

// Expected returns what the present configuration says. The result must not be modified.
func (p *Peer) Expected() *Expectations { return cmp.Or(p.expected.Load(), new(Expectations)) }

// configureVerdicts applies a configuration, and forgets the failures that the previous one has caused.
func (p *Peer) configureVerdicts(cfg *config.Config, table *config.Peer) {
	e := &Expectations{endpoint: table.Endpoint, Window: cfg.Times().Window}
	for _, f := range cfg.Forward {
		server, _ := netip.ParseAddrPort(f.To) // This was validated earlier.
		hasServer := func(subnet config.Prefix) bool { return subnet.Contains(server.Addr()) }
		if slices.ContainsFunc(table.Allowed, hasServer) {
			e.forwards = append(e.forwards, observe.Path{Direction: tunnel.Sent, Server: server})
		}
	}
	e.Named, e.Passthrough = namedAddresses(cfg)
	e.Adopted = p.Adopted.Servers()
	e.AdoptedAt = time.Now()
	if earlier := p.Expected(); slices.Equal(e.Adopted, earlier.Adopted) {
		e.AdoptedAt = earlier.AdoptedAt
	}
	p.expected.Store(e)
	p.Attempts.SetUDPPorts(binding.UDPPorts(cfg.Bindings()))
	p.Attempts.Forget(observe.NoRoute, observe.NotAllowed, observe.OutOfReach, observe.RateLimited)
}

// namedAddresses returns the addresses at which a hub or a site stands for a broker with TLS,
// and those with passthrough.
func namedAddresses(cfg *config.Config) (named, passthrough []netip.Addr) {
	add := func(servers []netip.AddrPort, hasPassthrough bool) {
		for _, server := range servers {
			named = append(named, server.Addr())
			if hasPassthrough {
				passthrough = append(passthrough, server.Addr())
			}
		}
	}
	for i := range cfg.Upstreams {
		if u := &cfg.Upstreams[i]; !u.Plaintext {
			add(u.Addresses(), u.Passthrough)
		}
	}
	for i := range cfg.TLS {
		if t := &cfg.TLS[i]; cfg.SiteTLSBackend(t).IsValid() {
			servers, _ := config.TLSServers(t) // This was validated earlier.
			add(servers, t.Passthrough)
		}
	}
	return named, passthrough
}
