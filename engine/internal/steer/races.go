package steer

import (
	"context"
	"net/netip"
	"time"

	"sheaf/engine/internal/pathrace"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

// This file hands the connections to package pathrace, where the gateway can end them.

// newRaces returns the races of a new server, or nil if its selector must choose one path for all connections.
func (s *Site) newRaces(v *server) *pathrace.Server {
	if s.cfg.Paths == nil {
		return nil
	}
	cfg, ok := s.cfg.Paths(v.address)
	if !ok {
		return nil
	}
	cfg.Clock, cfg.Log, cfg.OnAccept, cfg.OnChange = s.now, s.cfg.Log.With("server", v.address), v.answer, s.Wake
	cfg.Link = func() pathrace.Link { return s.link().Link }
	dialDirect := cfg.DialDirect
	cfg.DialDirect = func(ctx context.Context) (netstack.Stream, error) {
		stream, err := dialDirect(ctx)
		if system.LacksDescriptors(err) {
			v.starvedAt.Store(int64(s.now()))
			s.Wake()
		}
		return stream, err
	}
	return pathrace.New(cfg)
}

// terminates reports whether the gateway can end a server's new connections at present.
func (s *Site) terminates(v *server) bool { return v.races != nil && s.cfg.CanAccept(v.address.Addr()) }

// handlingOf decides on a client's new connection.
func (s *Site) handlingOf(v *server, client netip.AddrPort) handling {
	switch {
	case !s.terminates(v):
		return handleAsPackets
	case s.cfg.IsProbe(client):
		return handleProbe
	case !s.cfg.HasRoom():
		return handleCrowded
	}
	return handleTerminated
}

// Serve answers a client whose connection ends in the gateway, and relays its connection until that or ctx ends. It reports false
// if the site does not choose the path to the client's server. The site may be nil.
func (s *Site) Serve(ctx context.Context, r netstack.Request) bool {
	_, address := r.Addrs()
	v := s.server(address)
	if v == nil || v.races == nil || !v.carries() {
		return false
	}
	v.races.Serve(ctx, r)
	return true
}

// stepRaces resets the connections that have a better path. That includes those whose packets enter the tunnel
// as they are. The caller holds mu.
func (s *Site) stepRaces(v *server) (d decision) {
	d.ping, d.deadline = v.races.Step()
	if s.down && v.races.Status().IsBypassed {
		s.resetMatching(v, func(_ netip.Addr, f flow) bool { return !f.terminated })
	}
	return d
}

// promptLegs finds out which connections in packet mode have survived a change of the tunnel. A hub that has restarted
// has lost those that it relayed, and resets each at its next segment. An idle client would not send one before its
// keepalive. The caller holds mu.
func (s *Site) promptLegs() {
	for _, v := range *s.servers.Load() {
		flows, _ := v.connections(func(_ netip.Addr, f flow) bool { return f.terminated && f.established })
		for _, c := range flows {
			s.cfg.PromptLeg(c.Local, c.Remote)
		}
	}
}

// checkResources gives a server back to the host if a device needs the direct path, and the gateway has no file
// descriptor or no memory to take it there. The caller holds mu.
func (s *Site) checkResources(v *server) {
	if time.Duration(v.starvedAt.Load()) > v.selector.entered {
		v.hostFault = "the site's gateway has no file descriptors left"
		return
	}
	v.mu.Lock()
	crowdedAt := v.crowdedAt
	v.mu.Unlock()
	if crowdedAt <= v.selector.entered {
		return
	}
	if races := v.races.Status(); crowdedAt > races.Since && (races.IsBypassed || races.IsFailing) {
		v.hostFault = "the site has no memory to connect all its devices directly"
	}
}
