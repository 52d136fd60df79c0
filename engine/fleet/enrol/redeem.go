package enrol

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/fleet/replica"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/tunnel"
)

// This file redeems a token, while the Server holds the store's lock.

// catchUp reads what other processes have written since the gateway's last poll. The lease log learns of all new and
// replaced peer files, and the roster applies those with the site's key or name. The caller holds mu and the lock.
func (s *Server) catchUp(key tunnel.Fingerprint, name string) error {
	apply := func(name string) {
		if name != "" {
			_, _ = s.roster.FilePeer(name) // The roster reports a bad file as a fault.
		}
	}
	replica.Revalidate(s.cfg.PeersDir)
	apply(name)
	apply(s.roster.NameOf(key))
	if err := s.updateLeaseLog(); err != nil {
		return err
	}
	apply(s.leaseLog.fileWithKey(key))
	return nil
}

// redeem answers a first or a repeated request with a token. The caller holds mu and the lock.
func (s *Server) redeem(key tunnel.Fingerprint, req request) (*Grant, error) {
	inv, err := s.invitationOf(&req)
	if err != nil {
		return nil, err
	}
	id := secret(req.Secret).id()
	a, state, err := s.store().claimOf(id, key)
	if err != nil {
		return nil, err
	}
	name := inv.Name
	if req.Suffix != "" {
		name += "-" + req.Suffix
	}
	leaseErr := s.catchUp(key, name)
	switch peer := s.roster.NameOf(key); {
	case leaseErr != nil && (peer == "" || state == pending): // A finished join can be repeated without the lease log.
		err = leaseErr
	case peer == "":
		a, err = s.redeemUnknown(id, inv, key, state, &req)
	case state == unclaimed && inv.isReplacement() && peer == inv.Name:
		err = errOldHardware
	case state == unclaimed, !s.stands(&inv, a, peer):
		err = refusef("this key already belongs to the peer %s; "+
			"if this host is a copy of that site, delete its key file and any configuration beside it, "+
			"and repeat the command; remove that peer only if this host is that site", peer)
	case state == pending:
		err = s.confirm(id, key)
	}
	if err != nil {
		return nil, err
	}
	if req.Suffix != "" && a.Name != inv.Name+"-"+req.Suffix {
		return nil, errCopiedKey(a.Name)
	}
	if inv.isReplacement() {
		_, g, err := s.takeover(&inv)
		return g, err
	}
	return newGrant(s.cfg, &inv, a), nil
}

// stands reports whether what an invitation has assigned to a key still describes the key's peer.
// It does not if the site has since joined with another token. The caller holds mu.
func (s *Server) stands(inv *Invitation, a Assignment, peer string) bool {
	if inv.isReplacement() { // Its grant follows the peer's file.
		return peer == inv.Name
	}
	for p, name := range s.roster.Prefixes {
		if name == peer && p.IsSingleIP() && slices.Contains(a.Addresses, p.Addr()) {
			return true
		}
	}
	return false
}

// redeemUnknown answers a site whose key no peer in effect has. The caller holds mu.
func (s *Server) redeemUnknown(
	id string, inv Invitation, key tunnel.Fingerprint, state claimState, req *request,
) (a Assignment, err error) {
	if name := s.leaseLog.fileWithKey(key); name != "" {
		return a,
			refusef("this key belongs to the peer %s, whose file on the hub is not in effect; see the hub's log", name)
	}
	switch state {
	case joined:
		return a, errRemoved
	case pending: // The peer was never saved, and another site may have its addresses by now.
		if err := s.store().release(id, key); err != nil {
			return a, err
		}
	}
	return s.admit(id, inv, key, req)
}

// confirm finishes an enrolment whose peer is in effect. The lease log has the peer before the site
// learns its addresses. The caller holds mu.
func (s *Server) confirm(id string, key tunnel.Fingerprint) error {
	s.leaseLog.hold(s.roster.Prefixes)
	if err := s.leaseLog.save(); err != nil {
		return s.refuseWithoutLeases(err)
	}
	return s.store().confirm(id, key)
}

// admit adds a new site, or lets it replace a peer. The caller holds mu.
func (s *Server) admit(id string, inv Invitation, key tunnel.Fingerprint, req *request) (a Assignment, err error) {
	store := s.store()
	e, err := store.entry(id, inv)
	if err != nil {
		return a, err
	}
	switch now := time.Now(); e.State(now) {
	case stateUsed:
		return a, errUsed
	case stateExpired:
		return a, refusef("the token expired at %s, and the hub's clock shows %s; ask for a new one",
			inv.Expires.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	if inv.isReplacement() {
		return s.replace(id, &inv, key, req)
	}
	if a, err = (allocator{s.cfg, s.roster, s.leaseLog, time.Now()}).assign(&e, req); err != nil {
		return a, err
	}
	if err := req.fit(newGrant(s.cfg, &inv, a)); err != nil {
		return a, refuseUnused(err)
	}
	p := inv.peer(key, a)
	// Only a new site gets this, because an existing one may have devices without TLS.
	p.StrictIdentities = req.TLS != nil
	return a, s.commit(id, &inv, key, a, func() error { return s.roster.AddPeer(p) })
}

// commit takes a use of an invitation, and calls save to put the site's key into effect. The use is
// recorded first, so that no crash can lead to more keys than uses. The caller holds mu.
func (s *Server) commit(id string, inv *Invitation, key tunnel.Fingerprint, a Assignment, save func() error) error {
	if err := s.store().claim(id, key, a); err != nil {
		return err
	}
	if err := s.lock.Check(); err != nil {
		s.log.Warn("an enrolment must be repeated", "err", err)
		return errors.Join(errNoLock, s.store().release(id, key))
	}
	// The site gets the invitation's identities, or else those of the peer that it replaces.
	sources := []siteidentity.Holder{siteidentity.Invitation(id, inv.Name, inv.Expires)}
	if inv.isReplacement() {
		replaced, _ := inv.Replaces.Parse() // The store has validated them.
		replaced = slices.DeleteFunc(replaced, func(k tunnel.Fingerprint) bool { return s.roster.NameOf(k) != a.Name })
		sources = append(sources, siteidentity.Site(a.Name, replaced...))
	}
	if err := siteidentity.StoreOf(s.cfg).Enrol(siteidentity.Site(a.Name, key), sources, save); err != nil {
		return errors.Join(err, s.store().release(id, key))
	}
	return s.confirm(id, key)
}

func refuseUnused(cause error) *Refusal { return refusef("%v; the token was not used", cause) }

// newGrant combines the fixed terms with the hubs and settings that are configured now, which may be long
// after a factory image was made. Its arguments have been validated.
func newGrant(cfg *config.Config, inv *Invitation, a Assignment) *Grant {
	access := setkeys.AccessOf(cfg, nil)
	g := &Grant{Assignment: a, Subnets: inv.Subnets, Routes: access.ExtendRoutes(inv.Routes)}
	g.Hub, g.OtherHubs = setkeys.HubsOfNewSite(cfg)
	on, off := setkeys.SplitMode(cfg.Sites, nil)
	g.Split = on || (cfg.Split != nil && !off)
	if cfg.Sites != nil {
		g.Ports = binding.NewPorts(cfg.Sites.Protocols, nil)
	}
	reach, _ := config.ParseReach(access.Reach(inv.Reach))
	g.Brokers = slices.DeleteFunc(slices.Clone(reach.Services), func(s netip.AddrPort) bool {
		return !contains(g.Routes, s.Addr()) || isPassthrough(cfg, s)
	})
	g.Brokers = g.Brokers[:min(len(g.Brokers), config.MaxEnrolPrefixes)]
	for _, b := range g.Brokers {
		relaysWithTLS := func(u config.Upstream) bool { return !u.Plaintext && slices.Contains(u.Addresses(), b) }
		if slices.ContainsFunc(cfg.Upstreams, relaysWithTLS) {
			g.Managed = append(g.Managed, b)
		}
	}
	g.NamedBroker = namedBroker(cfg, func(a netip.AddrPort) bool {
		return contains(g.Routes, a.Addr()) && permits(cfg, &reach, a)
	})
	transports, _ := config.Transports(cfg)
	for _, t := range transports {
		g.Transports = append(g.Transports, t.String())
	}
	return g
}
