package engine

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"sheaf/engine/internal/fleet/settings"
	"sheaf/engine/internal/routing/routes"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// hostWatcher keeps the router informed about the host's addresses and routes.
type hostWatcher struct {
	cfg    *Config
	router *routes.Router
	hasTUN bool
	// required is true if packets can reach addresses that only the host knows about.
	required bool
	// host is nil if the host is not being watched.
	host *netstack.Host
}

// newHostWatcher gives the router its first view of this end. The tun argument may be nil. The host is
// also watched for the tunnel's sake if the tunnel uses the host's network.
func newHostWatcher(cfg *Config, tun *netstack.TUN, r *routes.Router, tunnelOnHost bool) (_ *hostWatcher, err error) {
	w := &hostWatcher{cfg: cfg, router: r, hasTUN: tun != nil}
	w.required = w.hasTUN || cfg.Terminate != nil && slices.ContainsFunc(cfg.Terminate.Prefixes, func(p Prefix) bool { return !p.IsSingleIP() })
	var networks netstack.HostNetworks
	switch {
	case w.required:
		if w.host, err = netstack.OpenHost(tun); err != nil {
			return nil, err
		}
		if networks, err = w.host.Networks(); err != nil {
			return nil, errors.Join(err, w.close())
		}
	case tunnelOnHost:
		w.host, _ = netstack.OpenHost(nil) // Where netlink is forbidden, the tunnel relies on keepalives.
	}
	r.SetLocal(cfg, networks, w.hasTUN)
	return w, nil
}

// watch informs the router, the tunnel and the site of each change, until ctx ends. The site may be nil.
func (w *hostWatcher) watch(ctx context.Context, t *tunnel.Tunnel, site *settings.Site) {
	if w.host == nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = w.close() })()
	var own []netip.Prefix
	w.host.Watch(func(networks netstack.HostNetworks) {
		if w.required {
			w.router.SetLocal(w.cfg, networks, w.hasTUN)
		}
		site.HostChanged()
		t.NetworkChanged()
		if !slices.Equal(own, networks.Own) {
			own = slices.Clone(networks.Own)
			t.AddressesChanged()
		}
	})
}

func (w *hostWatcher) close() error {
	if w.host == nil {
		return nil
	}
	return w.host.Close()
}
