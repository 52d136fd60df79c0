package pathrace

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"time"

	"sheaf/internal/base/lifecycle"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

const (
	// routeInterval is how often a probe is retried while the host has no route. Such a retry sends no packet.
	routeInterval = 5 * time.Second
	// recoveryTime is how long the tunnel gets once the link has returned, before all its connections are reset. It
	// covers the longest pause between the probes of a large fleet.
	recoveryTime = 30 * time.Second
	// maxProbeRead limits the bytes that a probe reads from a server after the probe has sent its FIN.
	maxProbeRead = 64 << 10
)

// ProbeAges returns the ages between which the server's socket of a probe ends, if that probe makes the site fall back
// at once. A hub recognises the probes by these ages (package deserted), so they are part of the protocol.
func ProbeAges(minRTT, rtt time.Duration) (youngest, oldest time.Duration) {
	fast := conditions{rtt: minRTT}
	slow := conditions{rtt: rtt}
	return fast.grace(), slow.grace() + slow.gapTime()
}

// startProbe tests the direct path, using the given client's route. Each outage has only one
// such test. The caller holds mu.
func (s *Server) startProbe(client netip.AddrPort) {
	s.endProbe()
	ctx, cancel := context.WithCancel(context.Background())
	outage := s.history.since
	c := s.history.conditions(s.link)
	s.probedOutage = outage
	s.stopProbe = cancel
	probe := s.probe
	if s.survey.keepsSome {
		probe = s.probeUnseen
	}
	s.probes.Go(func() {
		if probe(ctx, client, c) {
			s.noteProbe(outage)
		}
	})
}

// endProbe stops the probe, if one is running. The caller holds mu.
func (s *Server) endProbe() {
	if s.stopProbe != nil {
		s.stopProbe()
		s.stopProbe = nil
	}
}

// noteProbe records that the direct path works, unless the outage that began at the given time has ended.
func (s *Server) noteProbe(outage time.Duration) {
	now, _ := s.observe()
	s.mu.Lock()
	isCurrent := s.history.down && s.history.since == outage
	if isCurrent {
		s.history.bypass(now)
	}
	s.mu.Unlock()
	if isCurrent {
		s.cfg.Log.Warn(
			"resetting the connections to an adopted server, because the tunnel is down and the direct path works")
		s.cfg.Stepper.Wake()
	}
}

// probe reports whether the direct path works both before and after a grace period for the tunnel. It makes one
// connection, and sends no bytes. The handshake is the first test, and the server's answer to a close the second.
func (s *Server) probe(ctx context.Context, client netip.AddrPort, c conditions) bool {
	leg, pause, err := s.beginProbe(ctx, client, c)
	if err != nil {
		return false
	}
	defer leg.Close()
	defer context.AfterFunc(ctx, leg.Reset)()
	if !lifecycle.Sleep(ctx, pause) {
		return false
	}

	began := s.now()
	_ = leg.CloseWrite() // If the server has closed first, awaitClose still sees that close.
	return awaitClose(leg) && s.awaitRecovery(ctx, c, s.now()-began)
}

// probeUnseen is like probe for a site that keeps some connections in the tunnel, all of which the hub would reset if
// it saw a probe. Each test is a handshake of its own, whose connection ends long before the ages of [ProbeAges].
func (s *Server) probeUnseen(ctx context.Context, client netip.AddrPort, c conditions) bool {
	leg, pause, err := s.beginProbe(ctx, client, c)
	if err != nil {
		return false
	}
	leg.Close()
	if !lifecycle.Sleep(ctx, pause) {
		return false
	}

	began := s.now()
	if leg, err = s.dialDirect(ctx, client); err != nil {
		return false
	}
	leg.Close()
	return s.awaitRecovery(ctx, c, s.now()-began)
}

// beginProbe makes a probe's first test. It returns the connection, and the tunnel's grace period.
func (s *Server) beginProbe(ctx context.Context, client netip.AddrPort, c conditions) (Leg, time.Duration, error) {
	began := s.now()
	leg, err := s.dialDirect(ctx, client)
	for errors.Is(err, system.ENETUNREACH) && lifecycle.Sleep(ctx, routeInterval) {
		leg, err = s.dialDirect(ctx, client)
	}
	if c.mayHaveMetGap(s.now() - began) {
		return leg, recoveryTime, err
	}
	return leg, c.grace(), err
}

// awaitRecovery gives the tunnel more time if a probe's second test, which took the given time, suggests a gap in the
// link. It reports false if ctx ends first.
func (s *Server) awaitRecovery(ctx context.Context, c conditions, took time.Duration) bool {
	if !c.mayHaveMetGap(took) && !s.hasHubReturned() {
		return true
	}
	s.searchHub()
	return lifecycle.Sleep(ctx, recoveryTime)
}

// hasHubReturned reports whether the hub's host has begun to answer again during the outage.
// The outage was then a gap in the link, and a second gap may have used up the tunnel's grace period.
func (s *Server) hasHubReturned() bool {
	s.observe()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.link.UpSince > s.history.since
}

// awaitClose reports whether the server closes or resets a connection, or goes on sending.
func awaitClose(leg netstack.Stream) bool {
	b := make([]byte, replySize)
	for total := 0; total < maxProbeRead; {
		n, err := read(leg, b)
		if err != nil {
			return errors.Is(err, io.EOF) || errors.Is(err, system.ECONNRESET)
		}
		total += n
	}
	return true
}
