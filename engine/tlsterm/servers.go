package tlsterm

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"

	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/host/localnet"
	"sheaf/engine/status"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
)

// Gateway is what the servers need from the rest of the gateway.
type Gateway struct {
	// KeyLog is called once by each TLS server, which writes its session keys to the result.
	KeyLog func() io.Writer
	// Owner returns the peer against whose share of the connections and sessions a client counts. It may be nil.
	Owner func(client netip.Addr) string
	// Origin is called once for each connection to an upstream with TLS, before the broker is dialled. It may be nil.
	Origin func(client, server netip.AddrPort) Origin
	// Network leads to the upstreams. It must be one for remote clients.
	Network localnet.Network
	Log     *slog.Logger
}

// An Origin says where a connection came from at the time when it was accepted.
type Origin struct {
	// Site is the peer that has opened the connection. It is nil if several peers could send from the client's address.
	Site *config.Peer
	// HasMoved reports whether the address has changed its owner since the client connected. It is set if Site is.
	HasMoved func() bool
	// NoCertificate is called when the broker asks for a certificate. The reason says why the hub presents none, and is
	// nil if the hub presents one. NoCertificate is set if Site is.
	NoCertificate func(reason error)
	// AwaitTLS is [tlsproxy.Upstream.AwaitTLS] for the connection.
	AwaitTLS func(context.Context) (tlsproxy.UpstreamClient, error)
}

// Servers holds the TLS servers and the upstreams of a gateway. The zero value has none.
type Servers struct {
	servers   []*server
	upstreams []*upstream
	owner     func(netip.Addr) string
	digests   map[netip.AddrPort]string
}

// Open loads the files of each [[upstream]] table, and of each [[tls]] table with a certificate.
func Open(cfg *config.Config, g Gateway) (Servers, error) {
	all := Servers{owner: g.Owner, digests: digestTables(cfg)}
	for i := range cfg.TLS {
		t := &cfg.TLS[i]
		if t.Certificate == "" {
			// The gateway cannot terminate TLS for this table.
			continue
		}
		s, err := openServer(t, cfg.SiteTLSBackend(t), g)
		if err != nil {
			return Servers{}, fmt.Errorf("[[tls]] %d: %w", i+1, err)
		}
		all.servers = append(all.servers, s)
		// The table's own backend is an unencrypted upstream. A server at a site reaches its backend through the tunnel
		// instead.
		if t.To != "" && !s.atSite() {
			all.upstreams = append(all.upstreams, newUpstream(s.addrs, t.To, nil, g.Log))
		}
	}

	// An upstream with TLS needs credentials, and the origin of each connection to choose its client certificate.
	for i, u := range cfg.Upstreams {
		if u.Plaintext {
			all.upstreams = append(all.upstreams, newUpstream(u.Addresses(), u.To, nil, g.Log))
			continue
		}
		client, err := cfg.OpenUpstream(i)
		if err != nil {
			return Servers{}, err
		}
		opened := newUpstream(u.Addresses(), u.To, client, g.Log)
		opened.originOf = g.Origin
		if siteidentity.AppliesTo(u) {
			opened.identities = siteidentity.StoreOf(cfg)
		}
		if u.Passthrough {
			opened.passThrough(u.Credentials().ServerName)
		}
		all.upstreams = append(all.upstreams, opened)
	}

	// Both kinds of table have added upstreams, and all of them must use the gateway's network.
	for _, u := range all.upstreams {
		network := g.Network.To(localnet.BackendOf(cfg, u.addrs[0]))
		u.relay.Dial = func(ctx context.Context, address string) (net.Conn, error) { return network.DialTCP(ctx, address) }
	}

	// A server's backend may come from either kind of table, so it can be looked up only now.
	relays := all.TerminateConfig().Upstreams
	for _, s := range all.servers {
		if s.atSite() {
			continue
		}
		for _, a := range s.addrs {
			if relays[a] == nil {
				return Servers{}, fmt.Errorf("[[tls]]: server %v has no backend", a)
			}
		}
		s.backend = relays[s.addrs[0]].Address
	}
	return all, nil
}

// A SiteTermination is what split mode needs to terminate TLS for a server in a peer's subnets.
type SiteTermination struct {
	Front       *tlsproxy.Server
	To          netip.AddrPort
	Passthrough bool
	// Rejected records that the hub or the broker has closed a client's connection after its handshake with the site.
	Rejected func(client netip.AddrPort)
}

// EachAtSite calls f for each server in a peer's subnets whose TLS this gateway terminates in split mode.
func (all Servers) EachAtSite(f func(server netip.AddrPort, t SiteTermination)) {
	for _, s := range all.servers {
		for _, a := range s.addrs {
			if s.atSite() {
				f(a, SiteTermination{
					Front:       s.front,
					To:          s.remote,
					Passthrough: s.passthrough,
					Rejected:    s.countRejection,
				})
			}
		}
	}
}

// Empty reports whether there is no address to serve for the peers' clients.
func (all Servers) Empty() bool { return len(all.upstreams) == 0 }

// TerminateConfig returns settings with which a stack serves the addresses. It sets no prefixes.
func (all Servers) TerminateConfig() netstack.TerminateConfig {
	cfg := netstack.TerminateConfig{
		TLS:       make(map[netip.AddrPort]*tlsproxy.Server),
		Upstreams: make(map[netip.AddrPort]*tlsproxy.Upstream),
		Owner:     all.owner,
	}
	for _, s := range all.servers {
		for _, a := range s.addrs {
			if !s.atSite() {
				cfg.TLS[a] = s.front
			}
		}
	}
	for _, u := range all.upstreams {
		for _, a := range u.addrs {
			cfg.Upstreams[a] = &u.relay
		}
	}
	return cfg
}

// Watch reloads certificate files when they change, until ctx ends.
func (all Servers) Watch(ctx context.Context) {
	var watchers sync.WaitGroup
	for _, s := range all.servers {
		watchers.Go(func() { s.credentials.Watch(ctx) })
	}
	watchers.Wait()
}

// Status returns a snapshot of each TLS server.
func (all Servers) Status() (list []status.TLSServer) {
	for _, s := range all.servers {
		list = append(list, s.status())
	}
	return list
}

// UpstreamStatus returns a snapshot of each upstream.
func (all Servers) UpstreamStatus() (list []status.Upstream) {
	for _, u := range all.upstreams {
		list = append(list, u.status())
	}
	return list
}

func addressStrings(addrs []netip.AddrPort) (all []string) {
	for _, a := range addrs {
		all = append(all, a.String())
	}
	return all
}
