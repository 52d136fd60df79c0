package siteidentity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/durable"
	"sheaf/tunnel"
)

const (
	// sweepInterval is the time between two sweeps. It grows by sweepPerFile for each file, so that
	// a large fleet takes no more CPU time than a small one.
	sweepInterval = time.Second
	sweepPerFile  = 3 * time.Millisecond
	// orphanTime is how long a file outlives a peer that was deleted by hand. The peer's file may be
	// missing only for a while, as during a git checkout or a copy from another hub.
	orphanTime = time.Hour
	// maxReported limits the sites, and the faults, in the status.
	maxReported = 100
)

// A Roster is the set of a running gateway's peers.
type Roster interface {
	// ByKey returns the peer in effect that has a key, or nil.
	ByKey(tunnel.Fingerprint) *config.Peer
	// Undecided reports whether a peer may exist although it is not in effect, because its file or
	// the peer directory cannot be used.
	Undecided(name string) bool
}

// A Sweeper keeps a store in line with the peers and the time. It holds no private key in memory.
type Sweeper struct {
	store  Store
	roster Roster
	log    *slog.Logger
	files  map[string]*summary
	report atomic.Pointer[status.Identities]
}

// A summary describes one version of a file.
type summary struct {
	info     fs.FileInfo
	site     string
	expires  time.Time // expires is when the invitation expires.
	until    time.Time // until is when the first certificate expires.
	orphaned time.Time // orphaned is since when the file has had no peer, or zero.
}

// NewSweeper returns a sweeper that does nothing until [Sweeper.Run] is called.
func NewSweeper(store Store, roster Roster, log *slog.Logger) *Sweeper {
	return &Sweeper{store: store, roster: roster, log: log}
}

// Status returns the result of the last sweep, which must not be modified. It is nil if there is
// nothing to report.
func (s *Sweeper) Status() *status.Identities { return s.report.Load() }

// Run sweeps until ctx ends.
func (s *Sweeper) Run(ctx context.Context) {
	if s.store == "" {
		return
	}
	durable.Sweep(string(s.store))
	for {
		s.sweep(time.Now())
		select {
		case <-time.After(sweepInterval + time.Duration(len(s.files))*sweepPerFile):
		case <-ctx.Done():
			return
		}
	}
}

func (s *Sweeper) sweep(now time.Time) {
	errs := s.scan()
	until := make(map[string]time.Time)
	for file, f := range s.files {
		if strings.HasSuffix(file, invitationSuffix) {
			if !now.Before(f.expires) {
				errs = append(errs, s.delete(file, "the invitation has expired"))
			}
			continue
		}
		key, _ := tunnel.ParseFingerprint(strings.TrimSuffix(file, siteSuffix)) // No peer has an invalid key.
		switch p := s.roster.ByKey(key); {
		case p != nil:
			f.orphaned = time.Time{}
			until[p.Name] = f.until
			errs = append(errs, s.follow(Peer(p)))
		case f.orphaned.IsZero(), s.roster.Undecided(f.site):
			f.orphaned = now
		case now.Sub(f.orphaned) >= orphanTime:
			errs = append(errs, s.delete(file, "no peer has the site's key"))
		}
	}
	s.publish(until, errs)
}

// scan reads the files that have changed. It leaves out those that it cannot use, so they are never
// deleted.
func (s *Sweeper) scan() []error {
	files, err := s.store.list(siteSuffix, invitationSuffix)
	errs := []error{err}
	previous := s.files
	s.files = make(map[string]*summary, len(files))
	for _, file := range files {
		f, err := summarise(s.store.path(file), previous[file])
		if err == nil {
			s.files[file] = f
		} else if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errs
}

// summarise returns the previous summary, which may be nil, if the file has not changed.
func summarise(path string, previous *summary) (*summary, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if previous != nil && previous.describes(info) {
		return previous, nil
	}
	r, err := readRecord(path)
	if err != nil {
		return nil, err
	}
	f := &summary{info: info, site: r.Site, expires: r.Expires}
	for i, id := range r.Identities {
		leaf, err := id.Leaf()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, errDamaged)
		}
		if i == 0 || leaf.NotAfter.Before(f.until) {
			f.until = leaf.NotAfter
		}
	}
	return f, nil
}

func (f *summary) describes(info fs.FileInfo) bool {
	return os.SameFile(f.info, info) &&
		f.info.ModTime().Equal(info.ModTime()) &&
		f.info.Size() == info.Size() &&
		f.info.Mode() == info.Mode()
}

// follow writes a peer's files again if the peer has a new name or a further key.
func (s *Sweeper) follow(h Holder) error {
	outdated := func(file string) bool { return s.files[file] == nil || s.files[file].site != h.Site }
	if !slices.ContainsFunc(h.files, outdated) {
		return nil
	}
	_, err := s.store.Add(h, nil)
	return err
}

// delete deletes a file unless it has changed since the scan, as it does when its site joins again.
func (s *Sweeper) delete(file, why string) error {
	defer s.store.lock()()
	f := s.files[file]
	if info, _ := os.Stat(s.store.path(file)); info == nil || !f.describes(info) {
		return nil
	}
	if err := s.store.remove(file); err != nil {
		return err
	}
	s.log.Info("identities deleted", "peer", f.site, "why", why)
	return nil
}

// publish replaces the status, and logs the faults that are new. errs may contain nil.
func (s *Sweeper) publish(until map[string]time.Time, errs []error) {
	report := &status.Identities{Sites: len(until)}
	for name, t := range until {
		report.Expiries = append(report.Expiries, status.IdentityExpiry{Peer: name, Until: t})
	}
	slices.SortFunc(report.Expiries, func(a, b status.IdentityExpiry) int {
		return cmp.Or(a.Until.Compare(b.Until), cmp.Compare(a.Peer, b.Peer))
	})
	report.Expiries = report.Expiries[:min(len(until), maxReported)]
	previous := s.Status()
	for _, err := range errs {
		if err == nil || len(report.Faults) == maxReported {
			continue
		}
		report.Faults = append(report.Faults, err.Error())
		if previous == nil || !slices.Contains(previous.Faults, err.Error()) {
			s.log.Warn("cannot use a site's identities", "err", err)
		}
	}
	if report.Sites == 0 && len(report.Faults) == 0 {
		report = nil
	}
	s.report.Store(report)
}
