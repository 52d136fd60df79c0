package steer

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/split/hosttcp"
	"sheaf/internal/base/system"
)

// This file hands the connections that the gateway can terminate to package pathrace.

// A Terminator ends the clients' connections in the gateway, and passes their requests to [Site.Serve].
type Terminator interface {
	pathrace.Splicer
	// Start must have succeeded before another method is called.
	Start() error
	// CanAccept reports whether the Terminator can end the connections to a server at present.
	// HasRoom reports whether it has the memory for another connection.
	CanAccept(server netip.Addr) bool
	HasRoom() bool
	// IsGateway reports whether a client is the gateway itself, which tests the tunnel.
	IsGateway(client netip.AddrPort) bool
}

// A Tunnel opens the legs through the hub in use.
type Tunnel interface {
	pathrace.Tunnel
	// Prompt makes a client's leg send the hub an ACK, if that leg uses packet mode.
	Prompt(client, server netip.AddrPort)
}

// Streams is the gateway's split mode.
type Streams interface {
	// IsFull reports whether there is no memory for a further stream.
	IsFull() bool
	// TerminatesTLS reports whether a [[tls]] table of the site serves the clients of a server.
	TerminatesTLS(server netip.AddrPort) bool
}

// Paths has the stages that a connection passes if the site chooses its path.
type Paths struct {
	Terminator Terminator
	Tunnel     Tunnel
	Direct     pathrace.Dialer
	Streams    Streams
	// IsConfined reports whether a client may use only the tunnel, whatever the host's rules are.
	IsConfined func(client netip.Addr) bool
	// Inspector may be nil if the host forwards no packets.
	Inspector Inspector
}

// newRaces returns the [pathrace.Server] for a newly adopted server, or nil if the selector must choose
// one path for all its connections.
func (s *Site) newRaces(v *server) *pathrace.Server {
	paths := s.cfg.Paths
	log := s.cfg.Log.With("server", v.address)
	if paths == nil || paths.Streams.TerminatesTLS(v.address) {
		return nil
	}
	if err := paths.Terminator.Start(); err != nil {
		log.Warn("cannot end the connections to an adopted server, so all of them take the same path", "err", err)
		return nil
	}
	o := raceObserver{s, v}
	return pathrace.New(pathrace.Config{
		Address: v.address,
		Clock:   s.now,
		Log:     log,
		Tunnel:  paths.Tunnel,
		Direct:  o,
		Splicer: paths.Terminator,
		Stepper: o,
		Gate:    o,
	})
}

// A raceObserver records what the races of one server show about the host.
type raceObserver struct {
	site   *Site
	server *server
}

// Link implements [pathrace.Stepper].
func (o raceObserver) Link() pathrace.Link { return o.site.complete(o.site.cfg.Hub.State()) }

// OnAccept implements [pathrace.Stepper].
func (o raceObserver) OnAccept(client netip.AddrPort) { o.server.answer(client) }

// Wake implements [pathrace.Stepper].
func (o raceObserver) Wake() { o.site.Wake() }

// Dial implements [pathrace.Dialer], and notices when the gateway has no file descriptors left.
func (o raceObserver) Dial(ctx context.Context, client, server netip.AddrPort) (pathrace.Leg, error) {
	stream, err := o.site.cfg.Paths.Direct.Dial(ctx, client, server)
	if system.LacksDescriptors(err) {
		o.server.starvedAt.Store(int64(o.site.now()))
		o.site.Wake()
	}
	return stream, err
}

// terminates reports whether the gateway can end a server's new connections at present.
func (s *Site) terminates(v *server) bool {
	return v.races != nil && s.cfg.Paths.Terminator.CanAccept(v.address.Addr())
}

// handlingOf decides whether the gateway terminates a client's new connection or forwards its packets.
func (s *Site) handlingOf(v *server, client netip.AddrPort) handling {
	switch paths := s.cfg.Paths; {
	case !s.terminates(v):
		return handleAsPackets
	case paths.Terminator.IsGateway(client):
		return handleProbe
	case paths.Streams.IsFull(), !paths.Terminator.HasRoom():
		return handleNoMemory
	}
	return handleTerminated
}

// Serve answers a client whose connection ends in the gateway, and relays the connection until the connection or
// ctx ends. It reports false if the site does not choose the path to the client's server. The site may be nil.
func (s *Site) Serve(ctx context.Context, r hosttcp.Request) bool {
	client, address := r.Addrs()
	v := s.server(address)
	if v == nil || v.races == nil || !v.carriesFor(client.Addr()) {
		return false
	}
	v.races.Serve(ctx, r)
	return true
}

// stepRaces resets the connections that have a better path, including the connections that the gateway forwards
// as packets instead of terminating them. The caller holds mu.
func (s *Site) stepRaces(v *server) (d decision) {
	d.ping, d.deadline = v.races.Step()
	if s.down && !s.isBlocked(v) && v.races.Status().IsBypassed {
		s.resetMatching(v, func(_ netip.Addr, f flow) bool { return !f.terminated })
	}
	return d
}

// promptLegs finds out which connections in packet mode have survived a reconnection of the tunnel. A hub that
// has stopped has lost the connections that it relayed, and resets each one when it receives its next segment.
// An idle client would send no segment before its next keepalive. The caller holds mu.
func (s *Site) promptLegs() {
	for _, v := range *s.servers.Load() {
		flows, _ := v.connections(func(_ netip.Addr, f flow) bool { return f.terminated && f.established })
		for _, c := range flows {
			s.cfg.Paths.Tunnel.Prompt(c.Local, c.Remote)
		}
	}
}

// checkResources gives a server back to the host if a device needs the direct path, and the gateway has no file
// descriptor or no memory to take it there. The caller holds mu.
func (s *Site) checkResources(v *server) {
	if s.isBlocked(v) {
		return
	}
	if time.Duration(v.starvedAt.Load()) > v.selector.entered {
		v.hostFault = errors.New("the site's gateway has no file descriptors left")
		return
	}
	v.mu.Lock()
	noMemoryAt := v.noMemoryAt
	v.mu.Unlock()
	if noMemoryAt <= v.selector.entered {
		return
	}
	if races := v.races.Status(); noMemoryAt > races.Since && (races.IsBypassed || races.IsFailing) {
		v.hostFault = errors.New("the site has no memory to connect all its devices directly")
	}
}
