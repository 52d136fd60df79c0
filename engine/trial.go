package engine

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"sheaf/engine/internal/config"
	"sheaf/engine/internal/status"
	"sheaf/netstack/system"
)

type (
	// A Trial is the result of [Gateway.Try].
	Trial = status.Trial
	// Outcome says where a [Trial] ended.
	Outcome = status.Outcome
)

// These are the outcomes of a [Trial].
const (
	OutcomeConnected    = status.OutcomeConnected
	OutcomeNoRoute      = status.OutcomeNoRoute
	OutcomePeerDown     = status.OutcomePeerDown
	OutcomeNoSource     = status.OutcomeNoSource
	OutcomeDenied       = status.OutcomeDenied
	OutcomeRefused      = status.OutcomeRefused
	OutcomeLoopbackOnly = status.OutcomeLoopbackOnly
	OutcomeUnreachable  = status.OutcomeUnreachable
	OutcomeSilent       = status.OutcomeSilent
)

const (
	// trialTimeout outlasts two retransmissions of a SYN and a failed neighbour discovery. The
	// link's delays are added to it.
	trialTimeout = 5 * time.Second
	// maxTrialSources limits the source addresses that are tried in turn.
	maxTrialSources = 4
)

// Try tests the path to a TCP server with a connection that carries no data. A server in a peer's
// subnets is dialed through the tunnel. A server at this end is dialed directly, and is checked
// against the reach setting of each peer.
func (g *Gateway) Try(ctx context.Context, server netip.AddrPort) Trial {
	t := trial{Trial: Trial{Server: server}, router: g.router, local: g.local}
	switch route := g.router.locate(server.Addr()).route; {
	case route == nil:
		t.tryHere(ctx, g.peers.sorted())
	case route.NextHop == nil:
		t.Outcome = OutcomePeerDown
	default:
		t.tryThrough(ctx, route.NextHop)
	}
	return t.Trial
}

// A trial works out one Trial.
type trial struct {
	Trial
	router *router
	local  *localSide
}

// tryThrough tries each source address in turn, because a peer silently drops packets from those
// that its allowed setting omits.
func (t *trial) tryThrough(ctx context.Context, p *peer) {
	t.Peer, t.Outcome = p.name, OutcomeNoSource
	start, connect := p.clock.now(), connectFromHost
	if t.local.stack != nil {
		connect = t.local.stack.Try
	}
	for _, source := range t.sources() {
		t.From = append(t.From, source)
		t.dial(ctx, connect, source, trialTimeout+4*(p.tunnel.LatestRTT()+t.local.cfg.Times().Window))
		switch fault := p.fault(); {
		case t.Outcome == OutcomeConnected:
		case p.symptoms.RejectedSince(start, t.Server):
			t.Outcome = OutcomeDenied
		case fault != nil:
			t.Outcome, t.Error = OutcomePeerDown, fault.Error()
		case t.Outcome == OutcomeSilent && ctx.Err() == nil:
			continue
		}
		return
	}
}

// sources returns the gateway's tunnel addresses, followed in TUN mode by the host's others.
func (t *trial) sources() (sources []netip.Addr) {
	var own []netip.Prefix
	switch cfg := t.local.cfg; {
	case t.local.stack != nil:
		own = config.List(cfg.Address)
	case t.local.tun != nil:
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
func (t *trial) tryHere(ctx context.Context, peers []*peer) {
	a := t.Server.Addr()
	at, terminate := t.router.locate(a), t.local.cfg.Terminate
	terminated := terminate != nil && slices.ContainsFunc(terminate.Prefixes, func(p Prefix) bool { return p.Contains(a) })
	if a.IsLoopback() || t.local.tun == nil && !terminated {
		t.Outcome = OutcomeNoRoute
		return
	}
	backend, terminatesTLS := t.backend()
	for _, p := range peers {
		if reach := p.reach.Load(); reach != nil && (at.within(reach, a) || slices.Contains(reach.Services, t.Server) || reach.Local && terminatesTLS) {
			t.Permitted++
		} else {
			t.Denied = append(t.Denied, p.name)
		}
	}
	if !backend.IsValid() {
		t.Outcome = OutcomeNoSource
		return
	}
	if at.zone == zoneOther && t.Permitted == 0 {
		t.Outcome = OutcomeNoRoute
		return
	}
	t.Server = backend
	t.dial(ctx, connectFromHost, netip.Addr{}, trialTimeout)
	switch {
	case t.Outcome == OutcomeConnected:
	case t.Outcome == OutcomeRefused && listensOnLoopback(ctx, backend):
		t.Outcome = OutcomeLoopbackOnly
	case t.Outcome != OutcomeRefused && at.bits == 0 && !terminated && !terminatesTLS:
		t.Outcome = OutcomeNoRoute // Only the default route leads there.
	}
}

// backend returns where the gateway passes connections to the server. The address is invalid if that
// is not an IP address.
func (t *trial) backend() (to netip.AddrPort, terminatesTLS bool) {
	cfg := t.local.cfg
	for i := range cfg.Upstreams {
		if u := &cfg.Upstreams[i]; slices.Contains(u.Addresses(), t.Server) {
			to, _ = netip.ParseAddrPort(u.To)
			return to, true
		}
	}
	for i := range cfg.TLS {
		if servers, _ := config.TLSServers(&cfg.TLS[i]); cfg.TLS[i].Certificate != "" && slices.Contains(servers, t.Server) {
			to, _ = netip.ParseAddrPort(cfg.TLS[i].To)
			return to, true
		}
	}
	if cfg.Terminate != nil {
		for from, target := range cfg.Terminate.Map {
			if a, _ := netip.ParseAddrPort(from); a == t.Server {
				to, _ = netip.ParseAddrPort(target)
				return to, false
			}
		}
	}
	return t.Server, false
}

// dial makes one attempt and records its outcome.
func (t *trial) dial(ctx context.Context, connect func(context.Context, netip.Addr, netip.AddrPort) error, source netip.Addr, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	start := time.Now()
	err := connect(ctx, source, t.Server)
	t.Took = time.Since(start)
	switch {
	case err == nil:
		t.Outcome = OutcomeConnected
	case errors.Is(err, system.ECONNREFUSED):
		t.Outcome = OutcomeRefused
	case ctx.Err() != nil || os.IsTimeout(err):
		t.Outcome = OutcomeSilent
	default:
		t.Outcome, t.Error = OutcomeUnreachable, cmp.Or(errors.Unwrap(err), err).Error()
	}
}

func connectFromHost(ctx context.Context, source netip.Addr, to netip.AddrPort) error {
	d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))}
	c, err := d.DialContext(ctx, "tcp", to.String())
	if err == nil {
		c.Close()
	}
	return err
}

// listensOnLoopback reports whether the server's address is this host's, and its port is open on
// loopback.
func listensOnLoopback(ctx context.Context, server netip.AddrPort) bool {
	own, _ := net.InterfaceAddrs()
	if !slices.ContainsFunc(own, func(a net.Addr) bool { p, _ := netip.ParsePrefix(a.String()); return p.Addr() == server.Addr() }) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	return slices.ContainsFunc([]netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}, func(a netip.Addr) bool {
		return connectFromHost(ctx, netip.Addr{}, netip.AddrPortFrom(a, server.Port())) == nil
	})
}
