package localnet

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/config"
	"sheaf/internal/base/system"
)

const (
	// A probe must know its port before it connects. These ports lie below the ephemeral ones of
	// Linux (32768) and of the gateway's own stack (16000), so no client takes one meanwhile.
	// A router's redirect rule must leave them out, so doctor and an error of package hosttcp name them.
	firstOwnPort = 12000
	ownPorts     = 3000
	// portAttempts is how many ports a probe tries if they are in use.
	portAttempts = 8
)

// A ConnectFunc opens a connection and closes it at once.
type ConnectFunc func(ctx context.Context, source, server netip.AddrPort) error

// A Prober runs a gateway's probes. The zero value is ready, and is safe for concurrent use.
type Prober struct {
	running sync.Map // running has the source of each probe as a key.
}

// IsSource reports whether a running probe connects from the address and port.
func (p *Prober) IsSource(source netip.AddrPort) bool {
	_, ok := p.running.Load(source)
	return ok
}

// Run tests with connect whether a server accepts connections. If this gateway terminates the
// server's TLS, the test goes to the backend, because only that is behind the peer.
func (p *Prober) Run(
	ctx context.Context, cfg *config.Config, connect ConnectFunc, source netip.Addr, server netip.AddrPort,
) error {
	server = backend(cfg, server)
	return FromOwnPort(func(port uint16) error {
		return p.attempt(ctx, connect, netip.AddrPortFrom(source, port), server)
	})
}

// FromOwnPort calls connect with a source port that is reserved for the gateway's own connections, and
// with others while that is in use. A firewall rule can thus tell them from those of local programs.
func FromOwnPort(connect func(port uint16) error) (err error) {
	for range portAttempts {
		err = connect(firstOwnPort + rand.N[uint16](ownPorts))
		if !errors.Is(err, system.EADDRINUSE) {
			break
		}
	}
	return err
}

// IsOwnPort reports whether FromOwnPort may choose a port.
func IsOwnPort(port uint16) bool { return firstOwnPort <= port && port < firstOwnPort+ownPorts }

func (p *Prober) attempt(ctx context.Context, connect ConnectFunc, source, server netip.AddrPort) error {
	if _, taken := p.running.LoadOrStore(source, nil); taken {
		return system.EADDRINUSE
	}
	defer p.running.Delete(source)
	return connect(ctx, source, server)
}

// backend returns the address to which split mode connects a client of the server.
func backend(cfg *config.Config, server netip.AddrPort) netip.AddrPort {
	for i := range cfg.TLS {
		servers, _ := config.TLSServers(&cfg.TLS[i]) // This was validated earlier.
		if to := cfg.SiteTLSBackend(&cfg.TLS[i]); to.IsValid() && slices.Contains(servers, server) {
			return to
		}
	}
	return server
}
