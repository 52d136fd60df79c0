package steer

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/host/hostconns"
	"sheaf/engine/status"
	"sheaf/netstack/tun"
)

// This file tracks the clients whose packets match another program's policy rule before they reach the site's
// own rules. The site's rules stay, because they still work for the other clients.

// checkOverrides resets the connections whose path has changed because another program has added or removed such
// a rule. It returns when it must be called again. The caller holds the site's lock.
func (s *Site) checkOverrides(now time.Duration, v *server) (deadline time.Duration) {
	switch {
	case s.cfg.Overrides == nil || !v.phase.carries():
		v.overridden = nil
		v.overridesAt = 0
		return never
	case now < v.overridesAt:
		return v.overridesAt
	}
	v.overridesAt = now.Truncate(pollInterval) + pollInterval
	current, err := s.cfg.Overrides.Overridden(v.address)
	if err != nil || slices.Equal(current, v.overridden) { // A concurrent change can interrupt a listing.
		return v.overridesAt
	}
	earlier := v.overridden
	v.overridden = current
	if len(current) > 0 {
		s.cfg.Log.Warn("connections to an adopted server use the direct path",
			"server", v.address, "why", v.whyOverridden(), "fix", "sudo sheaf doctor")
		s.resetMatching(v, func(client netip.Addr, _ flow) bool {
			return contains(current, client) && !v.guests.Has(client)
		})
	}
	if len(earlier) > 0 {
		v.enter(phaseEntering, nil)
		s.findStale(now, v, func(c hostconns.Conn) bool { return s.isFrom(earlier, c) && !s.isFrom(current, c) })
	}
	return now
}

// isFrom reports whether a direct connection belongs to one of the sources. The gateway's address stands for all
// addresses of its host.
func (s *Site) isFrom(sources []netip.Prefix, c hostconns.Conn) bool {
	if s.cfg.IsOwn(c.Client.Addr()) {
		return slices.ContainsFunc(sources, s.isOwnAddress)
	}
	return contains(sources, c.Client.Addr())
}

// isOverridden reports whether another rule takes the packets of a source, or of a part of it.
func (s *server) isOverridden(source netip.Prefix) bool {
	return slices.ContainsFunc(s.overridden, source.Overlaps)
}

func (s *server) whyOverridden() string {
	why := fmt.Sprintf("%v takes the packets from %v", tun.ErrEarlierRule, s.overridden[0])
	if more := len(s.overridden) - 1; more > 0 {
		why += fmt.Sprintf(" and %d more", more)
	}
	return why
}

// addOverrides takes the overridden sources out of a server's status.
func (s *server) addOverrides(t *status.Steering) {
	if len(s.overridden) == 0 {
		return
	}
	t.From = slices.DeleteFunc(slices.Clone(t.From), func(source netip.Prefix) bool {
		return slices.Contains(s.overridden, source)
	})
	t.Tunnel = t.Tunnel && len(t.From) > 0
	t.Problem = t.Problem || slices.ContainsFunc(s.plan.subnets(), s.isOverridden)
	t.Overridden = true
	if t.Why != "" {
		t.Why += ", and "
	}
	t.Why += s.whyOverridden()
}
