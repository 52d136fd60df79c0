package routes

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/adoption/steer"
	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/fleet/peerdir"
	"sheaf/engine/fleet/refusal"
	"sheaf/engine/fleet/settings"
	"sheaf/netstack/tun"
	"sheaf/tunnel"
)

// Fallback routes reject packets for the peers' subnets while the TUN interface does not exist.
// Without them, those packets would follow the default route unencrypted. Package refusal
// keeps such routes for removed subnets too.

// Refuse installs the fallback routes and the blocks of a gateway that is not running yet, and returns their prefixes.
func Refuse(cfg *config.Config) ([]netip.Prefix, error) {
	cfg = config.Normalize(cfg)
	if cfg.TUN == nil || !config.Refuses(cfg.TUN) {
		return nil, nil
	}

	key, err := tunnel.InspectKey(cfg.Key) // Root runs this at boot, and the key may belong to the gateway's user.
	if err != nil {
		return nil, err
	}

	// A bad record or peer file must not leave the other subnets unprotected. The gateway reports both.
	guard, _ := refusal.Open(refusal.LastPath(cfg, key), slog.New(slog.DiscardHandler))
	cfg, _ = settings.AtBoot(cfg)
	peers, _ := peerdir.InspectPeers(cfg)
	guard.Configure(cfg.Enrol)

	var all []netip.Prefix
	for i := range peers {
		for _, p := range config.List(peers[i].Allowed) {
			all = append(all, p)
			guard.Add(p, peers[i].Name)
		}
	}
	all = append(all, guard.Wanted()...)
	metric := refusal.Metric(key.Fingerprint())
	routesErr := tun.PutFallbacks(metric, all)

	blocks := steer.Blocks(steer.Survey{Servers: steer.ServersOf(cfg), Subnets: cfg.AdoptedFrom}, guard.Servers())
	_, err = tun.PutBlocks(metric, blocks)
	servers := slices.SortedFunc(maps.Keys(blocks), netip.AddrPort.Compare)
	return append(all, addressesOf(servers)...), cmp.Or(routesErr, err)
}

// Down removes the fallback routes, the blocks and the record that a gateway leaves behind, and returns the prefixes.
func Down(cfg *config.Config) ([]netip.Prefix, error) {
	key, err := tunnel.LoadKey(cfg.Key)
	if err != nil {
		return nil, err
	}

	kept := siblingsSubnets(cfg)
	owners := refusal.Owners(key) // The gateway may not have run since a rotation began.
	if len(kept) > 0 {
		owners = owners[:1] // To keep a subnet under one key's metric removes its route under any other.
	}

	var all []netip.Prefix
	for _, own := range owners {
		dropped, dropErr := tun.DropFallbacks(refusal.Metric(own), kept)
		released, releaseErr := tun.PutBlocks(refusal.Metric(own), nil)
		all = slices.Concat(all, dropped, addressesOf(released))
		err = errors.Join(err, dropErr, releaseErr, refusal.Delete(refusal.Path(config.Normalize(cfg), own)))
	}
	return all, err
}

// addressesOf returns the addresses of some sorted servers as prefixes.
func addressesOf(servers []netip.AddrPort) (all []netip.Prefix) {
	for _, server := range servers {
		all = append(all, netip.PrefixFrom(server.Addr(), server.Addr().BitLen()))
	}
	return slices.Compact(all)
}

// siblingsSubnets returns the subnets that belong only to other configurations with the same key, whose fallback routes
// have the same metric.
func siblingsSubnets(cfg *config.Config) []netip.Prefix {
	if cfg.File() == "" {
		return nil
	}

	kept := map[netip.Prefix]bool{}
	excluded := peersSubnets(cfg)
	for _, s := range configedit.Siblings(cfg.File()) {
		switch other, err := config.Load(s.File); {
		case err != nil || other.TUN == nil:
		case s.Uses(cfg.Key):
			for _, p := range peersSubnets(other) {
				kept[p] = true
			}
		default: // To keep such a subnet would remove its route with the other key's metric.
			excluded = append(excluded, peersSubnets(other)...)
		}
	}

	for _, p := range excluded {
		delete(kept, p)
	}
	return slices.Collect(maps.Keys(kept))
}

// peersSubnets returns the subnets of a gateway's peers and its pool, as far as its files can be read.
func peersSubnets(cfg *config.Config) (all []netip.Prefix) {
	cfg, _ = settings.AtStart(cfg)
	peers, _ := peerdir.InspectPeers(cfg)
	for i := range peers {
		all = append(all, config.List(peers[i].Allowed)...)
	}
	if cfg.Enrol != nil {
		all = append(all, config.List(cfg.Enrol.Pool)...)
	}
	return all
}
