// Package trial tests the path from a gateway to a server, and reports where it ends.
package trial

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/host/localnet"
	"sheaf/engine/host/userspace"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/status"
	"sheaf/internal/base/system"
)

const (
	// trialTimeout outlasts two retransmissions of a SYN and a failed neighbour discovery. The
	// link's delays are added to it.
	trialTimeout = 5 * time.Second
	// maxTrialSources limits the source addresses that are tried in turn.
	maxTrialSources = 4
)

// Gateway holds the parts of a gateway that a trial uses.
type Gateway struct {
	Config *config.Config
	Router *routes.Router
	Peers  *peers.Set
	Prober *localnet.Prober
	Hosts  *hosttcp.Terminator
	// Adopted returns the hub through which new connections reach a server without a route, or nil.
	Adopted func(server netip.AddrPort) *peers.Peer
	// Stack is nil unless the gateway runs in userspace mode.
	Stack  *userspace.Stack
	HasTUN bool
	// Network leads to the servers at this end, as it does for remote clients.
	Network localnet.Network
	// Bindings is the protocols key in effect.
	Bindings []string
}

// Run tests the path to a server, and adds the outcome to the evidence for the peers' verdicts.
func Run(ctx context.Context, g Gateway, server netip.AddrPort) status.Trial {
	t := trial{Server: server, Gateway: g}
	switch route, hub := g.Router.Locate(server.Addr()).Route, g.Adopted(server); {
	case hub != nil:
		t.tryThrough(ctx, hub)
	case route == nil:
		t.tryHere(ctx)
	case route.NextHop == nil:
		t.Outcome = status.OutcomePeerDown
	default:
		t.tryThrough(ctx, route.NextHop)
	}
	if ctx.Err() == nil {
		g.Peers.RecordTrial(server, &t.Trial)
	}
	return t.Trial
}

// A trial holds the result while it is worked out.
type trial struct {
	status.Trial
	Gateway
}

// tryThrough tries each source address in turn, because a peer silently drops packets from those
// that its allowed setting omits.
func (t *trial) tryThrough(ctx context.Context, p *peers.Peer) {
	t.Peer = p.Name
	t.Outcome = status.OutcomeNoSource
	start := p.Clock.Now()
	connect := connectFromHost
	if t.Stack != nil {
		connect = t.Stack.Connect
	}
	for _, source := range t.sources() {
		t.From = append(t.From, source)
		timeout := trialTimeout + 4*(p.Tunnel.LatestRTT()+t.Config.Times().Window)
		t.dial(ctx, timeout, func(ctx context.Context) error {
			return t.Prober.Run(ctx, t.Config, connect, source, t.Server)
		})
		if t.Stack == nil && !p.Symptoms.RejectedSince(start, t.Server) { // The stack forwards only TCP.
			t.tryUDP(ctx, timeout, source)
		}
		switch fault := p.Fault(); {
		case t.Outcome == status.OutcomeConnected:
		case p.Symptoms.RejectedSince(start, t.Server):
			t.Outcome = status.OutcomeDenied
		case fault != nil:
			t.Outcome = status.OutcomePeerDown
			t.Error = fault.Error()
		case t.Outcome == status.OutcomeSilent && ctx.Err() == nil:
			continue
		}
		return
	}
}

// sources returns the gateway's tunnel addresses, followed in TUN mode by the host's others.
func (t *trial) sources() (sources []netip.Addr) {
	var own []netip.Prefix
	switch cfg := t.Config; {
	case t.Stack != nil:
		own = config.List(cfg.Address)
	case t.HasTUN:
		own = config.List(cfg.TUN.Address)
		others, _ := net.InterfaceAddrs() // The tunnel addresses usually suffice.
		for _, a := range others {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				own = append(own, p)
			}
		}
	}
	for _, p := range own {
		if a := p.Addr(); a.Is4() == t.Server.Addr().Is4() && a.IsGlobalUnicast() && !slices.Contains(sources, a) {
			sources = append(sources, a)
		}
	}
	return sources[:min(len(sources), maxTrialSources)]
}

// tryHere tests the part of the path between this gateway and a server at this end.
func (t *trial) tryHere(ctx context.Context) {
	a := t.Server.Addr()
	at := t.Router.Locate(a)
	terminate := t.Config.Terminate
	terminated := terminate != nil &&
		slices.ContainsFunc(terminate.Prefixes, func(p config.Prefix) bool { return p.Contains(a) })
	terminated = terminated ||
		slices.ContainsFunc(t.Peers.All(), func(p *peers.Peer) bool { return p.Adopted.Has(t.Server) })
	if a.IsLoopback() || (!t.HasTUN && !terminated) {
		t.Outcome = status.OutcomeNoRoute
		return
	}
	named := localnet.BackendOf(t.Config, t.Server)
	address := named.Address
	terminatesTLS := named.Table != localnet.TerminateTable
	t.Network = t.Network.To(named)
	for _, p := range t.Peers.Sorted() {
		if backend, isAdopted := p.Adopted.Backend(t.Server); isAdopted {
			t.Permitted++
			if backend != t.Server {
				address = backend.String()
			}
		} else if reach := p.Reach.Load(); reach != nil &&
			(at.Within(reach, a) || slices.Contains(reach.Services, t.Server) || (reach.Local && terminatesTLS)) {
			t.Permitted++
		} else {
			t.Denied = append(t.Denied, p.Name)
		}
	}
	backend, err := netip.ParseAddrPort(address)
	switch {
	case err != nil && terminatesTLS:
		t.dial(ctx, trialTimeout, func(ctx context.Context) error { return t.connectByName(ctx, address) })
		return
	case err != nil:
		t.Outcome = status.OutcomeNoSource
		return
	}
	if at.Zone == routes.ZoneOther && t.Permitted == 0 {
		t.Outcome = status.OutcomeNoRoute
		return
	}
	t.Server = backend
	t.dial(ctx, trialTimeout, func(ctx context.Context) error { return t.connectToBackend(ctx, backend, terminatesTLS) })
	if !terminatesTLS {
		t.tryUDP(ctx, trialTimeout, netip.Addr{})
	}
	switch {
	case t.Outcome == status.OutcomeConnected:
	case t.Outcome == status.OutcomeRefused && t.Network.IsHost() && listensOnLoopback(ctx, backend):
		t.Outcome = status.OutcomeLoopbackOnly
	case t.Outcome != status.OutcomeRefused && at.Bits == 0 && !terminated && !terminatesTLS:
		t.Outcome = status.OutcomeNoRoute // Only the default route leads there.
	}
}

// dial makes one attempt and records its outcome.
func (t *trial) dial(ctx context.Context, timeout time.Duration, connect func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	start := time.Now()
	err := connect(ctx)
	t.Took = time.Since(start)
	switch {
	case err == nil:
		t.Outcome = status.OutcomeConnected
	case errors.Is(err, system.ECONNREFUSED):
		t.Outcome = status.OutcomeRefused
	case ctx.Err() != nil || os.IsTimeout(err):
		t.Outcome = status.OutcomeSilent
	default:
		t.Outcome = status.OutcomeUnreachable
		t.Error = cmp.Or(errors.Unwrap(err), err).Error()
	}
}

func connectFromHost(ctx context.Context, source, to netip.AddrPort) error {
	d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(source)}
	c, err := d.DialContext(ctx, "tcp", to.String())
	if err == nil {
		c.Close()
	}
	return err
}

// connectToBackend may use the host's last descriptors, because the clients of a TUN interface need none unless the
// gateway relays them.
func (t *trial) connectToBackend(ctx context.Context, backend netip.AddrPort, isRelayed bool) error {
	if t.Network.IsHost() && t.Stack == nil && !isRelayed {
		return connectFromHost(ctx, netip.AddrPort{}, backend)
	}
	return t.connectByName(ctx, backend.String())
}

// connectByName connects to HOST:PORT as the gateway does for an upstream.
func (t *trial) connectByName(ctx context.Context, address string) error {
	c, err := t.Network.DialTCP(ctx, address)
	if err == nil {
		c.Close()
	}
	return err
}

// listensOnLoopback reports whether the server's address is this host's, and its port is open on
// loopback.
func listensOnLoopback(ctx context.Context, server netip.AddrPort) bool {
	own, _ := net.InterfaceAddrs()
	isServer := func(a net.Addr) bool {
		p, _ := netip.ParsePrefix(a.String())
		return p.Addr() == server.Addr()
	}
	if !slices.ContainsFunc(own, isServer) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	return slices.ContainsFunc([]netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()},
		func(a netip.Addr) bool {
			return connectFromHost(ctx, netip.AddrPort{}, netip.AddrPortFrom(a, server.Port())) == nil
		})
}
