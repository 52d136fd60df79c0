package engine

import (
	"context"

	"sheaf/engine/adoption/deserted"
	"sheaf/engine/fleet/enrol"
	"sheaf/engine/fleet/replica"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/internal/base/lifecycle"
	"sheaf/tunnel"
)

// hubRole is what only a hub does: it enrols sites, keeps their identities, and sends them to other hubs while it is
// drained or unhealthy. It holds no resource once Run has returned.
type hubRole struct {
	path       *packetPath
	drainer    *routes.Drainer
	enrolment  *enrol.Server
	identities *siteidentity.Sweeper
	replicas   *replica.Member
	handover   *replica.Handover
	desertions *deserted.Watcher
}

func newHubRole(path *packetPath, roster *routes.Roster) *hubRole {
	h := &hubRole{
		path:       path,
		drainer:    routes.NewDrainer(path.cfg.Health, path.network.tunnel, path.peers, path.log),
		enrolment:  enrol.NewServer(roster, path.log),
		identities: siteidentity.NewSweeper(siteidentity.StoreOf(path.cfg), roster, path.log),
		replicas:   replica.NewMember(replica.DirOf(path.cfg), path.log),
		desertions: newDesertionWatcher(path),
	}
	h.handover = replica.NewHandover(h.replicas, func() string { return path.tunnel.Fingerprint().String() }, h.release)
	path.factory.claim = h.claim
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
	if h.path.network.isHost() && h.path.hasSilentSite() {
		h.desertions.Wake()
	}

	hasReplicas := h.replicas.Others() > 0
	for _, p := range h.path.peers.All() {
		p.Settings.ReportReplicas(hasReplicas)
	}
}

// admit decides whether a peer may connect now. It returns nil to accept the peer.
func (h *hubRole) admit(link *tunnel.Peer) *tunnel.Deferral {
	if d := h.drainer.Admit(link); d != nil {
		return d
	}
	return h.path.reserveMemory(link)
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
	p := h.path.peers.ByKey(key)
	if p == nil {
		return
	}

	if p.Tunnel.Status().Remote != nil {
		h.path.log.Info("the site has moved to another replica", "peer", p.Name)
		p.Tunnel.Reconnect()
	}

	p.Split.Abort(tunnel.ReasonSuperseded)
	h.path.local.resetTerminated(p.PacketMode.TakeAll())
}

// enrolHandler returns nil if the tunnel should not offer enrolment.
func (h *hubRole) enrolHandler() tunnel.EnrolHandler {
	if h.path.cfg.Enrol == nil {
		return nil
	}
	return h.enrolment.Handle
}
