package engine

import (
	"net/netip"
	"slices"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/config"
	"sheaf/engine/keylog"
	"sheaf/engine/routing/adopted"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
)

// decryption holds the TLS session keys with which the lanes look into connections in packet mode.
type decryption struct {
	keys   *keylog.Keys
	router *routes.Router
	// hubs has the peers that may send the keys of adopted servers. A site keeps it up to date.
	hubs adopted.Hubs
}

func newDecryption(e *env) (*decryption, error) {
	// The port of a table with passthrough also serves other protocols, so it must not count as a broker's.
	tables := slices.DeleteFunc(slices.Clone(e.cfg.TLS), func(t config.TLS) bool { return t.Passthrough })
	for i, t := range tables {
		if e.cfg.SiteTLSBackend(&t).IsValid() { // Its records cross only in packet mode, with the peer's keys.
			tables[i] = config.TLS{Servers: t.Servers}
		}
	}

	keys, err := keylog.OpenKeys(tables, e.log)
	if err != nil {
		return nil, err
	}
	keys.ShareAmong(e.router.ShareOf)
	return &decryption{keys: keys, router: e.router}, nil
}

// newTable returns the table for a peer's decrypted connections, or nil while there can be none.
func (d *decryption) newTable(p *peers.Peer) *seal.Table {
	if !d.keys.HasServers() && !p.Adopted.DecryptsAny() {
		return nil
	}

	c := d.keys.SealConfig()
	isListed := c.Served
	c.Served = func(server netip.AddrPort) bool { return isListed(server) || p.Adopted.Decrypts(server) }
	c.Trusted = func(from netip.Addr) bool {
		isHubsServer := d.keys.HasAdopted(from) && d.hubs.Has(p) // No route leads to an adopted server.
		return isHubsServer || d.router.BelongsTo(p.PrefixMap.Load().Local(from), p)
	}
	findResumed := c.Resumed
	c.Resumed = func(client, server netip.AddrPort) *seal.Session {
		return findResumed(netip.AddrPortFrom(p.PrefixMap.Load().Local(client.Addr()), client.Port()), server)
	}
	return seal.NewTable(c, 0) // The lane sizes the table for each epoch.
}

// setAdopted replaces the servers whose session keys this gateway gets from its hub.
func (d *decryption) setAdopted(servers []netip.AddrPort, set *peers.Set) {
	d.keys.SetAdopted(servers)
	if len(servers) == 0 || !d.keys.HasServers() {
		return
	}
	for _, p := range set.Active() {
		p.OfferDecryption()
	}
}
