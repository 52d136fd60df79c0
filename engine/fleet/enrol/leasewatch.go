package enrol

import (
	"context"
	"io/fs"
	"os"
	"time"

	"sheaf/engine/config/tabledir"
)

// This file keeps a Server's lease log in line with the peer directory.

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
