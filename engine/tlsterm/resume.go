package tlsterm

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/internal/base/carryover"
	"sheaf/netstack/tlsproxy"
)

// This file decides whether the [[tls]] and [[upstream]] tables still permit a connection of the gateway's previous
// process. A restart is the only way to change those tables, so the connections of a changed table end. That
// includes a table without a certificate, because the lanes decrypt only the connections whose handshake they have seen.

// digestTables returns a digest of the tables that serve each address.
func digestTables(cfg *config.Config) map[netip.AddrPort]string {
	digests := make(map[netip.AddrPort]string)
	for _, t := range cfg.TLS {
		servers, _ := config.TLSServers(&t)
		t.Servers = nil
		addDigest(digests, servers, t)
	}
	for _, u := range cfg.Upstreams {
		servers := u.Addresses()
		u.Servers = nil
		addDigest(digests, servers, u)
	}
	return digests
}

// addDigest leaves out the keys that are not set, so a release that adds a key gets the same digest.
func addDigest[Table config.TLS | config.Upstream](digests map[netip.AddrPort]string, servers []netip.AddrPort, t Table) {
	keys, _ := json.Marshal(t, json.OmitZeroStructFields(true), json.Deterministic(true)) // TOML has only valid text.
	sum := sha256.Sum256(keys)
	for _, server := range servers {
		digests[server] += hex.EncodeToString(sum[:8])
	}
}

// Digests returns a value for each address that changes with the tables that serve it.
func (all Servers) Digests() map[netip.AddrPort]string { return maps.Clone(all.digests) }

// A Served is what the tables add to a resumed relay.
type Served struct {
	// Check is [tlsproxy.Upstream.Check], and may be nil.
	Check func() error
	front *tlsproxy.Server
}

// Count returns a relay's function so that its session counts as active.
func (s Served) Count(run func()) func() {
	if s.front == nil {
		return run
	}
	return func() {
		defer tlsproxy.CountResumed(s.front)()
		run()
	}
}

// Resume checks the certificates of a relay whose tables have not changed, because the files may have.
func (all Servers) Resume(saved *carryover.Relay) (served Served, err error) {
	for _, s := range all.servers {
		if saved.Client.TLS == nil || !slices.Contains(s.addrs, saved.To) {
			continue
		}
		served.front = s.front
		if err := s.credentials.CheckClient(saved.Client.Chain); err != nil {
			return served, fmt.Errorf("the client's certificate is no longer accepted: %w", err)
		}
	}

	for _, u := range all.upstreams {
		if identity := saved.Server.Identity; identity != nil && slices.Contains(u.addrs, saved.To) {
			served.Check, err = u.resumeIdentity(saved.From, saved.To, identity)
		}
	}
	return served, err
}

var errIdentityChanged = errors.New("the site may no longer use its identity")

// resumeIdentity returns the check of a connection that has used a site's identity, if a new connection would get the same.
func (u *upstream) resumeIdentity(client, server netip.AddrPort, saved *carryover.Identity) (check func() error, _ error) {
	if u.originOf == nil || u.identities == "" {
		return nil, errIdentityChanged
	}
	c := &siteClient{upstream: u, address: client, origin: u.originOf(client, server)}
	if c.origin.Site == nil {
		return nil, errIdentityChanged
	}

	_, err := c.selectIdentity(saved.Device)
	if now := c.identity(); err != nil || now == nil || *now != *saved {
		return nil, errIdentityChanged
	}
	return c.check, nil
}

// identity implements [tlsproxy.Upstream.Identity].
func (c *siteClient) identity() *carryover.Identity {
	choice := c.choice.Load()
	if choice == nil || choice.Certificate == nil {
		return nil
	}
	return &carryover.Identity{
		Site: c.origin.Site.Name, Device: *c.presented.Load(), Used: sha256.Sum256(choice.Certificate.Certificate[0]),
	}
}
