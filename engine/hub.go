package engine

import (
	"context"

	"sheaf/engine/adoption/deserted"
	"sheaf/engine/fleet/enrol"
	"sheaf/engine/fleet/replica"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/routing/adopted"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/split/conntrack"
	"sheaf/internal/base/lifecycle"
	"sheaf/tunnel"
)

// hubRole is what only a hub does: it enrols sites, keeps their identities, and sends them to other hubs while it is
// drained or unhealthy. It holds no resource once Run has returned.
type hubRole struct {
	*env
	peers *peers.Set
	local *localSide

	drainer    *routes.Drainer
	enrolment  *enrol.Server
	identities *siteidentity.Sweeper
	replicas   *replica.Member
	handover   *replica.Handover
	desertions *deserted.Watcher
}

// A hubConfig has the parts that a hub's role needs.
type hubConfig struct {
	roster *routes.Roster
	peers  *peers.Set
	local  *localSide
	// reset resets a host's connection at both its ends.
	reset func(conntrack.Conn)
	// fingerprint returns that of the gateway's present key. It is not called before the tunnel is open.
	fingerprint func() string
}

func newHubRole(e *env, cfg hubConfig) *hubRole {
	h := &hubRole{
		env:        e,
		peers:      cfg.peers,
		local:      cfg.local,
		drainer:    routes.NewDrainer(e.cfg.Health, e.network.tunnel, cfg.peers, e.log),
		enrolment:  enrol.NewServer(cfg.roster, e.log),
		identities: siteidentity.NewSweeper(siteidentity.StoreOf(e.cfg), cfg.roster, e.log),
		replicas:   replica.NewMember(replica.DirOf(e.cfg), e.log),
		desertions: adopted.NewDesertionWatcher(cfg.peers, e.router, cfg.reset, e.log),
	}
	h.handover = replica.NewHandover(h.replicas, cfg.fingerprint, h.release)
	return h
}

// Run follows the leases, the identities, the other replicas, the health check and the silent sites until ctx ends.
func (h *hubRole) Run(ctx context.Context) {
	lifecycle.RunAll(ctx, h.enrolment.Watch, h.identities.Run, h.replicas.Run, h.handover.Run, h.drainer.Watch,
		h.desertions.Run)
}

// poll does the hub's periodic work. The hub may be nil.
func (h *hubRole) poll() {
	if h == nil {
		return
	}
	if h.network.isHost() && adopted.HasSilentSite(h.peers) {
		h.desertions.Wake()
	}

	hasReplicas := h.replicas.Others() > 0
	for _, p := range h.peers.All() {
		p.Settings.ReportReplicas(hasReplicas)
	}
}

// claim waits until no other replica has connections of a site that has just connected.
func (h *hubRole) claim(p *peers.Peer) {
	if link := p.Tunnel.Status(); link.Connected && !link.Dialed {
		h.handover.Claim(link.Fingerprint.String())
	}
}

// release disconnects a site that has moved to another replica, and resets its connections that end in this gateway.
func (h *hubRole) release(siteKey string) {
	key, _ := tunnel.ParseFingerprint(siteKey) // No peer has an invalid key.
	p := h.peers.ByKey(key)
	if p == nil {
		return
	}

	if p.Tunnel.Status().Remote != nil {
		h.log.Info("the site has moved to another replica", "peer", p.Name)
		p.Tunnel.Reconnect()
	}

	p.Split.Abort(tunnel.ReasonSuperseded)
	h.local.resetTerminated(p.PacketMode.TakeAll())
}

// enrolHandler returns nil if the tunnel should not offer enrolment.
func (h *hubRole) enrolHandler() tunnel.EnrolHandler {
	if h.cfg.Enrol == nil {
		return nil
	}
	return h.enrolment.Handle
}
