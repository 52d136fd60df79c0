package enrol

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/advice"
	"sheaf/tunnel"
)

var errOldHardware = refusef("this host has the key that the token is to revoke: " +
	"use the token on the new hardware, or delete this host's key file first; the token was not used")

func (inv *Invitation) isReplacement() bool { return len(inv.Replaces) > 0 }

// InviteReplacement returns a token with which new hardware takes over the name, addresses and
// settings of one of the peers. The peer's keys work until the token is used.
//
// The invitation names those keys. Of several tokens for one peer, only the first to be used
// therefore works, and no token can displace a later site of the same name.
func InviteReplacement(cfg *config.Config, peers []config.Peer, name string, expires time.Time) (Token, error) {
	if cfg.Enrol == nil {
		return Token{}, ErrNotConfigured
	}
	if err := tabledir.CheckName(name); err != nil {
		return Token{}, err
	}
	named := func(p config.Peer) bool { return p.Name == name }
	i := slices.IndexFunc(peers, named)
	path := tabledir.Path(cfg.PeersDir, name)
	switch info, _ := tabledir.Stat(path); {
	case slices.ContainsFunc(cfg.Peers, named):
		return Token{}, advice.Errorf(
			`%s is a [[peer]] table, which the gateway cannot edit: move its keys to %s and run "%s", or change its fingerprint by hand`,
			name, path, advice.Here("sheaf reload"))
	case i < 0 && info != nil:
		return Token{}, advice.Errorf(`%s is not in effect: correct what "%s" reports`,
			path, advice.Here("sheaf up --check"))
	case i < 0:
		return Token{}, advice.Errorf(
			`there is no peer %s: see "%s", or invite a new or removed site without --replace`,
			name, advice.Here("sheaf peer list"))
	}
	inv := Invitation{
		Name:     name,
		Uses:     1,
		Expires:  expires,
		Routes:   config.List(cfg.Enrol.Routes),
		Replaces: peers[i].Fingerprint,
	}
	_, err := inv.grantOf(cfg, &peers[i])
	if err = cmp.Or(err, checkNoLoop(inv.Routes, cfg.Enrol.Endpoint)); err != nil {
		return Token{}, err
	}
	return inv.issue(cfg)
}

// grantOf returns the grant with which a site matches a valid peer. The peer's addresses in the
// pool are the site's own, and its other prefixes are the site's LANs.
func (inv Invitation) grantOf(cfg *config.Config, p *config.Peer) (*Grant, error) {
	a := Assignment{Name: p.Name}
	pool := config.List(cfg.Enrol.Pool)
	access := setkeys.AccessOf(cfg, p.Site).At(p)
	inv.Reach = access.Reach(p.Reach)
	inv.Routes = access.ExtendRoutes(inv.Routes)
	inv.Subnets = nil
	for _, subnet := range slices.Sorted(maps.Keys(p.Map)) {
		inv.Subnets = append(inv.Subnets, parsedPrefix(subnet))
		a.Mapped = append(a.Mapped, parsedPrefix(p.Map[subnet]))
	}
	for _, allowed := range config.List(p.Allowed) {
		if allowed.IsSingleIP() && contains(pool, allowed.Addr()) {
			a.Addresses = append(a.Addresses, allowed.Addr())
		} else if !slices.Contains(a.Mapped, allowed) {
			inv.Subnets = append(inv.Subnets, allowed)
			a.Mapped = append(a.Mapped, allowed)
		}
	}
	if len(p.Map) == 0 {
		a.Mapped = nil
	}
	if len(a.Addresses) == 0 {
		return nil, fmt.Errorf(
			"the peer %s has no tunnel address: on the hub, add a free address of %v to its allowed list",
			p.Name, pool[0])
	}
	g := newGrant(cfg, &inv, a)
	if err := g.check(); err != nil {
		return nil, fmt.Errorf("join cannot set up the peer %s, so change its fingerprint by hand: %w", p.Name, err)
	}
	return g, nil
}

// parsedPrefix parses a prefix or an address that has been validated.
func parsedPrefix(text string) netip.Prefix {
	var p config.Prefix
	_ = p.UnmarshalText([]byte(text))
	return p.Prefix
}

// takeover returns the peer that an invitation replaces, as its file is now, and the grant that
// matches it. The caller holds mu.
func (s *Server) takeover(inv *Invitation) (*config.Peer, *Grant, error) {
	p, err := s.roster.FilePeer(inv.Name)
	switch {
	case err != nil:
		s.log.Warn("cannot replace a peer whose file is not in effect", "peer", inv.Name, "err", err)
		return nil, nil, refusef(
			"the hub's file for the peer %s is not in effect; see the hub's log, then repeat the command",
			inv.Name)
	case p == nil:
		return nil, nil, refusef(
			"the peer %s was removed from the hub's peer directory after this token was issued; ask for a new one",
			inv.Name)
	}
	g, err := inv.grantOf(s.cfg, p)
	if err != nil {
		return nil, nil, refusef("%v", err)
	}
	return p, g, nil
}

// replace gives a peer the key of its new hardware. The caller holds mu.
func (s *Server) replace(id string, inv *Invitation, key tunnel.Fingerprint, req *request) (Assignment, error) {
	if req.Suffix != "" {
		return Assignment{}, errFixedName(inv.Name)
	}
	p, g, err := s.takeover(inv)
	if err != nil {
		return Assignment{}, err
	}
	// One key in common is enough, because the peer may be in the middle of a key rotation.
	invited, _ := inv.Replaces.Parse() // The store has validated them.
	isInvited := func(k tunnel.Fingerprint) bool { return slices.Contains(invited, k) }
	if !slices.ContainsFunc(config.TunnelPeer(p).Fingerprints, isInvited) {
		return Assignment{}, refusef(
			"the peer %s has been replaced or given another key since this token was issued; ask for a new one",
			p.Name)
	}
	a := g.Assignment
	if err := req.fit(g); err != nil {
		return a, refuseUnused(err)
	}
	return a, s.commit(id, inv, key, a, func() error {
		err := s.roster.ReplaceKey(p, key)
		if err == nil {
			s.log.Info("peer replaced", "peer", p.Name, "revoked", p.Fingerprint)
		}
		return err
	})
}
