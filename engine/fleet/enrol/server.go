package enrol

import (
	"context"
	"encoding/json"
	"errors"
	"hash/maphash"
	"io/fs"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/replica"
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
