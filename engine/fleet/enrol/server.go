package enrol

import (
	"context"
	"encoding/json"
	"errors"
	"hash/maphash"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/fleet/replica"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/tunnel"
)

// A Roster is the set of a running gateway's peers.
type Roster interface {
	// NameOf returns the name of the peer that has a key, or "".
	NameOf(tunnel.Fingerprint) string
	HasName(string) bool
	// Prefixes yields each prefix that is in effect, with the name of its peer.
	Prefixes(yield func(netip.Prefix, string) bool)
	// AddPeer saves a peer durably and applies it, or changes nothing.
	AddPeer(config.Peer) error
	// FilePeer returns the peer that a file defines now, or nil. It is an error if the file's text
	// is not in effect.
	FilePeer(name string) (*config.Peer, error)
	// ReplaceKey durably gives a peer from FilePeer one new key and revokes its others, or changes nothing.
	ReplaceKey(*config.Peer, tunnel.Fingerprint) error
}

// A Server redeems tokens at the hub.
type Server struct {
	roster  Roster
	log     *slog.Logger
	waiting atomic.Int32

	// mu guards the fields below. It is never held during a wait for the store's lock, because a command
	// that holds that lock may be waiting for a reload.
	mu       sync.Mutex
	cfg      *config.Config // It is nil until the gateway is ready.
	leaseLog *leaseLog      // It is nil until it has been read.
	peers    reading        // It is the last reading of the peer directory.
	throttle throttle
	// locker serialises the enrolments of all replicas, so that no use or address is given out twice.
	locker *replica.Locker
	lock   *replica.Lock // It is nil outside withLock.
}

// maxWaiting bounds the requests that wait for a slow disk. Further ones are asked to retry.
const maxWaiting = 32

// maxLockWait limits the wait for the store's lock. The site is then asked to retry.
const maxLockWait = 5 * time.Second

var (
	errBusy      = &Refusal{Reason: "the hub is busy", Temporary: true}
	errThrottled = &Refusal{Reason: "too many failed attempts came from this address", Temporary: true}
	errNoState   = &Refusal{Reason: "the hub cannot tell which addresses are free; see its log", Temporary: true}
	errNoLock    = &Refusal{Reason: "the hub cannot lock its files; see its log", Temporary: true}
	errUnknown   = refusef("the token is unknown: it was revoked, or expired long ago")
	errUsed      = refusef("the token has been used; ask for a new one")
	errRemoved   = refusef("this site joined with the token and was removed or replaced afterwards; ask for a new one")
	errDisabled  = refusef("enrolment has been turned off")
	errInternal  = refusef("the hub could not save the site; see its log, then repeat the command")
)

// NewServer returns a server that asks sites to retry until [Server.Configure] is called.
func NewServer(roster Roster, log *slog.Logger) *Server {
	return &Server{roster: roster, log: log, throttle: throttle{seed: maphash.MakeSeed()}}
}

// Configure applies the [enrol] table. It also confirms enrolments that a crash interrupted
// after their peer was saved, so that removing such a peer is final too.
func (s *Server) Configure(cfg *config.Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg == nil || replica.DirOf(s.cfg) != replica.DirOf(cfg) {
		s.locker = replica.NewLocker(replica.DirOf(cfg))
	}
	s.cfg = cfg
	if cfg.Enrol == nil {
		return
	}
	if l := s.leaseLog; l != nil && l.store != s.store() {
		s.leaseLog = nil
	}
	all, err := s.store().List()
	err = errors.Join(err,
		s.store().confirmSaved(all, func(key tunnel.Fingerprint) bool { return s.roster.NameOf(key) != "" }))
	if err != nil {
		s.log.Warn("some invitations cannot be used", "err", err)
	}
	s.pinOldInvitations(all)
}

// pinOldInvitations gives the oldest key to the invitations whose key is unknown, so that they are not
// listed as open after a rotation. The caller holds mu.
func (s *Server) pinOldInvitations(all []Entry) {
	key, err := tunnel.LoadKey(s.cfg.Key)
	if err != nil { // The gateway reports that.
		return
	}
	keys := append([]tunnel.Fingerprint{key.Fingerprint()}, key.Previous()...)
	for _, e := range all {
		if e.Hub == "" {
			_ = s.store().pin(e.ID, keys[len(keys)-1]) // The next reload tries again.
		}
	}
}

func (s *Server) store() Store { return Store(s.cfg.Enrol.Directory) }

const (
	// The lease log is updated this soon after the peer directory has changed.
	leaseLogPoll = time.Second
	// It is also updated this often, for files that are edited in place and for reloads.
	leaseLogSweep = 10 * time.Minute
)

// Watch keeps the lease log up to date until ctx ends, so that it learns of peers that come and go
// between two enrolments. It returns at once if enrolment is not configured.
func (s *Server) Watch(ctx context.Context) {
	var seen fs.FileInfo
	var listing tabledir.Listing
	var updated time.Time
	for tick, first := time.Tick(leaseLogPoll), true; ; first = false {
		s.mu.Lock()
		cfg := s.cfg
		s.mu.Unlock()
		enabled := cfg.Enrol != nil
		if enabled {
			info, _ := os.Stat(cfg.PeersDir) // The update reports the error.
			changed := (info != nil || seen != nil) && !tabledir.Unchanged(seen, info)
			if changed {
				previous := listing
				listing = tabledir.ReadListing(cfg.PeersDir)
				// A join records its own file, so the replicas need not queue for the lock after each join.
				added, _ := listing.AddedSince(previous)
				if len(added) > 0 && Store(cfg.Enrol.Directory).hasRecorded(added) {
					seen = info
					changed = false
				}
			}
			// The gateway applies a removal within a second, so a change is looked at twice.
			if changed || time.Since(updated) >= leaseLogSweep {
				err := s.withLock(ctx, s.updateLeaseLog) // It has logged the error.
				seen = info
				updated = time.Now()
				if changed || err == errNoLock {
					updated = time.Time{}
				}
			}
		}
		if first && !enabled { // Adding the table needs a restart.
			return
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// readPeers checks every peer file, because an edit in place does not show in the directory.
// It holds no lock meanwhile.
func (s *Server) readPeers() reading {
	s.mu.Lock()
	directory := s.cfg.PeersDir
	previous := s.peers
	s.mu.Unlock()
	peers := readPeers(directory, previous)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers = peers
	return peers
}

// withLock calls change with the store's lock and mu held. Without the lock, it returns a temporary refusal.
// It first reads the peer files, so that other joins need not wait for that.
func (s *Server) withLock(ctx context.Context, change func() error) error {
	peers := s.readPeers()
	s.mu.Lock()
	locker := s.locker
	s.mu.Unlock()
	wait, cancel := context.WithTimeout(ctx, maxLockWait)
	defer cancel()
	lock, err := locker.Lock(wait)
	if err != nil {
		if ctx.Err() == nil {
			s.log.Warn("no site can join for now", "err", err)
		}
		return errNoLock
	}
	defer lock.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.locker != locker || s.cfg.Enrol == nil { // A reload has changed the store.
		return errBusy
	}
	s.peers = peers // A reading that began earlier may have finished later.
	s.lock = lock
	defer func() { s.lock = nil }()
	replica.Revalidate(string(s.store()))
	return change()
}

// updateLeaseLog reads the lease log if necessary, and updates it. If that fails, it logs the cause and
// returns a temporary refusal. The caller holds mu and the lock.
func (s *Server) updateLeaseLog() (err error) {
	if s.leaseLog == nil {
		s.leaseLog, err = openLeaseLog(s.store())
	}
	if err == nil {
		s.peers = s.peers.withNewFiles(s.cfg.PeersDir)
		err = s.leaseLog.update(time.Now(), s.peers, s.roster.Prefixes)
	}
	return s.refuseWithoutLeases(err)
}

// refuseWithoutLeases logs an error of the lease log, and returns the refusal for it. It returns nil for nil.
func (s *Server) refuseWithoutLeases(err error) error {
	if err != nil {
		s.log.Error("cannot tell which addresses are free, so no site can join", "err", err)
		return errNoState
	}
	return nil
}

// Handle is a [tunnel.EnrolHandler].
func (s *Server) Handle(from netip.Addr, key tunnel.Fingerprint, message []byte) []byte {
	grant, err := s.serve(from, key, message)
	refusal, refused := errors.AsType[*Refusal](err)
	switch {
	case refused:
		s.log.Warn("enrolment refused", "from", from, "reason", refusal.Reason)
	case err != nil:
		s.log.Error("enrolment failed", "from", from, "err", err)
		refusal = errInternal
	case asksForCurrentGrant(message):
		s.log.Debug("site has asked for its grant", "peer", grant.Name, "from", from)
	default:
		s.log.Info("site enrolled", "peer", grant.Name, "from", from, "fingerprint", key.String())
	}
	b, _ := json.Marshal(reply{grant, refusal}) // These types cannot fail.
	return b
}

func asksForCurrentGrant(message []byte) bool {
	req, err := parseRequest(message)
	return err == nil && req.Joined
}

func (s *Server) serve(from netip.Addr, key tunnel.Fingerprint, message []byte) (*Grant, error) {
	defer s.waiting.Add(-1)
	if s.waiting.Add(1) > maxWaiting {
		return nil, errBusy
	}
	var grant *Grant
	req, err := s.screen(from, message)
	if err == nil && !req.Joined {
		err = s.withLock(context.Background(), func() (err error) {
			grant, err = s.redeem(key, req)
			return err
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && req.Joined {
		grant, err = s.currentGrant(key)
	}
	if err == nil {
		grant.IdentityUse = s.identityUse(grant.Name)
	}
	if refusal, refused := errors.AsType[*Refusal](err); refused && !refusal.Temporary && refusal != errDisabled {
		s.throttle.fail(time.Now(), from)
	}
	return grant, err
}

// screen parses a request and looks up its token, so that a client without one never takes the lock.
func (s *Server) screen(from netip.Addr, message []byte) (request, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.cfg == nil:
		return request{}, errBusy
	case s.cfg.Enrol == nil:
		return request{}, errDisabled
	case !s.throttle.allows(time.Now(), from):
		return request{}, errThrottled
	}
	req, err := parseRequest(message)
	if err == nil && !req.Joined {
		_, err = s.invitationOf(&req)
	}
	return req, err
}

// invitationOf reads the terms of a request's token. The caller holds mu.
func (s *Server) invitationOf(req *request) (Invitation, error) {
	inv, err := s.store().find(secret(req.Secret))
	if errors.Is(err, fs.ErrNotExist) {
		return inv, errUnknown
	}
	return inv, err
}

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
