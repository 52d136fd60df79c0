package report

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/health"
	"sheaf/engine/routing/peers"
	"sheaf/engine/status"
)

// These are the times in which a site moves its connections into the tunnel: once it has new settings, once
// it has connected for the first time, and at most after an outage. See package steer.
const (
	settleAfterChange = 10 * time.Second
	settleAfterStart  = 2 * time.Minute
	settleAfterOutage = time.Hour + time.Minute
)

// bypassEvidence returns the result of the last scan, with what a site has reported since. It may return nil.
func bypassEvidence(p *peers.Peer) *health.Bypass {
	scanned := p.Bypass.Load()
	if !p.IsAdoptingSite() {
		return scanned
	}
	paths := p.Paths()
	state := p.Settings.Status()
	steersAll := state != nil && !slices.Contains(state.Local, "adopt")
	if !steersAll && (paths == nil || paths.Direct == 0) { // A site does not count the devices that it leaves alone.
		return scanned
	}
	e := health.Bypass{Site: p.Name, Unchecked: "not checked: this host's connections were not examined"}
	if scanned != nil {
		e = *scanned
	}
	e.Adopts = true
	e.Paths = paths
	return &e
}

// isHub reports whether this gateway is the peer's site. Without settings, the end that only dials is the site.
func isHub(p *peers.Peer, cfg *config.Config) bool {
	role := p.Settings.Role()
	return role == settings.RoleHub || (role == settings.RoleNone && cfg.Listen == "")
}

// hubObstacle returns what keeps a hub from adopting servers for this site.
func hubObstacle(p *peers.Peer) health.Obstacle {
	if p.Settings.Role() != settings.RoleHub {
		return health.NoSettings
	}
	return health.NoObstacle
}

// connectedSite describes a connected site with its outer address.
func connectedSite(s *peers.Set, p *peers.Peer, outer netip.Addr) *health.ConnectedSite {
	allowed := s.Allowed(p)
	m := &health.ConnectedSite{
		Name:     p.Name,
		Outer:    outer,
		HasNoLAN: len(s.TunnelAddresses(allowed)) == len(allowed),
		Adopts:   func(server netip.AddrPort) bool { return adopts(p, server) },
	}
	state := p.Settings.Status()
	if state == nil {
		state = &status.Settings{State: status.SettingsCurrent}
	}
	keepsOwn := slices.Contains(state.Local, "adopt")
	switch {
	case p.Settings.Role() != settings.RoleSite:
		m.Obstacle = health.NoSettings
	case keepsOwn && sitekeys.ParseReasons(state.Why).Adopt == "":
		m.Obstacle = health.Declined
	case keepsOwn:
		m.Settled = -1
		m.Why = "the site " + state.Why
	case state.State != status.SettingsCurrent:
		m.Settled = -1
		m.Why = "the site's settings are not current"
	default:
		history := historyOf(p)
		now := time.Now()
		m.Settled, m.Why = history.settled(now)
		m.Recovered = history.recovered(now)
	}
	return m
}

// adopts reports whether a site has adopted a server, which this host may know by a private address.
func adopts(p *peers.Peer, server netip.AddrPort) bool {
	return slices.ContainsFunc(p.Adopted.Servers(), func(adopted netip.AddrPort) bool {
		backend, _ := p.Adopted.Backend(adopted)
		return adopted == server || backend == server
	})
}

// A siteHistory says what may have kept a connected site's devices beside the tunnel.
type siteHistory struct {
	connectedAt, adoptedAt time.Time
	// hasReconnected is set if an earlier connection has ended, which also happens during a join.
	hasReconnected bool
	// reportsPaths is set if the site reports its devices on the direct path. The last of them left it at directAt.
	reportsPaths bool
	directAt     time.Time
}

func historyOf(p *peers.Peer) siteHistory {
	link := p.Tunnel.Status()
	return siteHistory{
		connectedAt:    link.Since,
		adoptedAt:      p.Expected().AdoptedAt,
		hasReconnected: link.LastError != nil,
		reportsPaths:   p.Paths() != nil,
		directAt:       p.Settings.DirectEnded(),
	}
}

// settled returns [health.ConnectedSite.Settled], and the reason for the wait. The hub need not wait out an outage for a site
// that reports the devices which the outage has left on the direct path.
func (h siteHistory) settled(now time.Time) (time.Duration, string) {
	settled := now.Sub(h.connectedAt) - settleAfterStart
	why := "the site returns to the tunnel once that has been stable"
	switch {
	case h.adoptedAt.After(h.connectedAt):
		settled = now.Sub(h.adoptedAt) - settleAfterChange
		why = "the site is about to move them"
	case h.hasReconnected && !h.reportsPaths:
		settled = now.Sub(h.connectedAt) - settleAfterOutage
	}

	// The broker may still have the connections of the devices that have since returned.
	return min(settled, now.Sub(h.directAt)-settleAfterChange), why
}

// recovered returns [health.ConnectedSite.Recovered].
func (h siteHistory) recovered(now time.Time) time.Duration {
	h.reportsPaths = false
	h.directAt = time.Time{}
	recovered, _ := h.settled(now)
	return recovered
}
