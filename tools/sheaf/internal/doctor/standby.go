package doctor

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/lane"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

var errNoKey = errors.New("there is no usable key")

// verifyStandbys starts to test whether the hubs that are not in use would accept this site. The result has
// one entry per peer, which is nil unless the peer is on standby.
func (d *doctor) verifyStandbys(ctx context.Context, running map[string]*status.Peer) []chan error {
	results := make([]chan error, len(d.cfg.Peers))
	for i := range results {
		p := &d.cfg.Peers[i]
		if s := running[p.Name]; s != nil && s.Standby() {
			results[i] = make(chan error, 1)
			go func() { results[i] <- d.verify(ctx, p) }()
		}
	}
	return results
}

// reportStandby waits for the test of one such hub, and reports it.
func (d *doctor) reportStandby(hub *engine.Peer, result <-chan error) {
	err := <-result
	if err == nil {
		d.ok(subjectPeer, "%s is on standby, and accepts this site's key", hub.Name)
		return
	}
	why := describePeerError(err)
	switch _, deferred := errors.AsType[*tunnel.Deferral](err); {
	case errors.Is(err, errNoKey):
		d.caution(subjectPeer, plain("fix the key first"), "%s is on standby, and was not tested: %s", hub.Name, why)
	case slices.Contains(d.transports(), tunnel.Plain):
		d.skip(subjectPeer, "%s is on standby, and cannot be tested over the plain transport", hub.Name)
	case deferred:
		d.caution(subjectPeer, plain(`run "sheaf doctor" on that hub`),
			"%s is on standby, and takes no sites at present: %s", hub.Name, why)
	case errors.Is(err, tunnel.ErrRefused):
		d.failPeer(hub, status.CauseRefused, plain(fixMissingPeerFile),
			"%s is on standby, and would refuse this site: it does not know the key %v", hub.Name, d.key.Fingerprint())
	default:
		cause := lane.CauseOf(err)
		d.failPeer(hub, cause, d.fixForCause(hub.Endpoint, cause),
			"%s is on standby, and could not take over: %s", hub.Name, why)
	}
}

// verify is [tunnel.Tunnel.Verify] with the gateway's key and transports. It opens no lane, so the hub
// does not announce the site's routes.
func (d *doctor) verify(ctx context.Context, hub *engine.Peer) error {
	if d.key == nil {
		return errNoKey
	}
	t, err := tunnel.New(tunnel.Config{Key: *d.key, Carriers: d.transports(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	defer t.Close()
	return t.Verify(ctx, config.TunnelPeer(hub))
}
