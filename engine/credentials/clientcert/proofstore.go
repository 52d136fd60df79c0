package clientcert

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"sheaf/internal/base/durable"
)

const fileSuffix = ".json"

// A ProofStore holds the proofs of all sites, in one file for each. It is safe for concurrent use.
type ProofStore struct {
	dir string
	log *slog.Logger

	// mu guards the fields below. It is held while a file changes, and is taken before a site's lock.
	mu    sync.Mutex
	sites map[*SiteProofs]struct{}
	// isFailing is set while the files cannot be written, so that the log says so once.
	isFailing bool
}

// NewProofStore returns a store in a directory, which it creates for the first proof. If dir is empty, nothing is
// stored.
func NewProofStore(dir string, log *slog.Logger) *ProofStore {
	return &ProofStore{dir: dir, log: log, sites: map[*SiteProofs]struct{}{}}
}

// Follow returns the proofs of the site that has these tunnel keys, or nil if keys is empty.
// previous is the last result for the same site, or nil. If previous belongs to other keys, its proofs are deleted.
func (s *ProofStore) Follow(previous *SiteProofs, keys []string) *SiteProofs {
	name := nameFor(keys)
	if previous != nil && previous.name == name {
		return previous
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if previous != nil {
		delete(s.sites, previous)
		previous.end()
		s.remove(previous.name)
	}
	if name == "" {
		return nil
	}
	site := &SiteProofs{store: s, name: name}
	s.sites[site] = struct{}{}
	return site
}

// nameFor returns the name of the file for a site's keys, or "" if there are none.
func nameFor(keys []string) string {
	if len(keys) == 0 {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(keys)), " ")))
	return hex.EncodeToString(sum[:16]) + fileSuffix
}

// remove deletes a site's file. The caller holds mu.
func (s *ProofStore) remove(name string) {
	if s.dir == "" {
		return
	}
	if err := durable.Remove(filepath.Join(s.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot delete the proofs of a removed site's client certificates", "err", err)
	}
}

// Sweep deletes the files of the sites that were removed while the hub was stopped.
// Follow must have been called for all sites.
func (s *ProofStore) Sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	inUse := map[string]bool{}
	for site := range s.sites {
		inUse[site.name] = true
	}
	entries, _ := os.ReadDir(s.dir) // Most hubs have no such directory.
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), fileSuffix) && !inUse[e.Name()] {
			s.remove(e.Name())
		}
	}
}

// Save writes the files of the sites whose proofs have changed. After a failure, the next call tries again.
func (s *ProofStore) Save() {
	if s.dir == "" {
		return
	}
	s.mu.Lock()
	sites := slices.Collect(maps.Keys(s.sites))
	s.mu.Unlock()
	for _, site := range sites {
		s.save(site)
	}
}

func (s *ProofStore) save(site *SiteProofs) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := site.takeChanges()
	if r == nil {
		return
	}
	err := r.write(filepath.Join(s.dir, site.name))
	if err != nil {
		site.keepChanges()
	}
	if err != nil && !s.isFailing {
		s.log.Warn("cannot store the proofs of client certificates; after a restart, the devices will prove them again",
			"err", err)
	}
	s.isFailing = err != nil
}

// load returns a site's stored record, which is empty if there is none.
func (s *ProofStore) load(name string) record {
	if s.dir == "" {
		return record{}
	}
	r, err := readRecord(filepath.Join(s.dir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot read the proofs of a site's client certificates; its devices will prove them again",
			"err", err)
	}
	return r
}
