package siteidentity

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/replica"
	"sheaf/internal/base/durable"
)

// A Store is the path of a directory that only the gateway's user can read:
//
//	FINGERPRINT.site  the identities of the peer that has this tunnel key
//	ID.invitation     the identities for the site that uses this invitation
//
// Writers lock the directory and replace whole files, so readers need no lock. The empty store
// belongs to a gateway without a peer directory, and holds nothing.
type Store string

// StoreOf returns a gateway's store. It lies beside the peer directory and not inside it, because
// peer files are public and are often kept in git.
func StoreOf(cfg *config.Config) Store {
	if cfg.PeersDir == "" {
		return ""
	}
	peers, err := filepath.Abs(cfg.PeersDir)
	if err != nil {
		peers = filepath.Clean(cfg.PeersDir)
	}
	return Store(peers + ".identities")
}

// AppliesTo reports whether an upstream gets the sites' identities. It does unless its table names
// other client certificates.
func AppliesTo(u config.Upstream) bool {
	return !u.Plaintext && u.Certificate == "" && u.Identities == ""
}

// Exists reports whether the store may hold anything. Its directory is created with the first identity.
func (s Store) Exists() bool {
	_, err := os.Stat(string(s))
	return !errors.Is(err, fs.ErrNotExist)
}

func (s Store) path(file string) string { return filepath.Join(string(s), file) }

// lock excludes the other writers. LockDir locks the directory of the file that it is given.
func (s Store) lock() (unlock func()) { return durable.LockDir(context.Background(), s.path("lock")) }

// Load returns a holder's identities, in the order in which they were added.
func (s Store) Load(h Holder) ([]Identity, error) {
	if s == "" {
		return nil, nil
	}
	replica.Revalidate(filepath.Dir(string(s)))
	replica.Revalidate(string(s))
	for _, file := range h.files {
		if r, err := readRecord(s.path(file)); !errors.Is(err, fs.ErrNotExist) {
			return r.Identities, err
		}
	}
	return nil, nil
}

// Update replaces a holder's identities with the result of change, which may modify its argument.
func (s Store) Update(h Holder, change func([]Identity) ([]Identity, error)) error {
	if s == "" {
		return errors.New("identities are stored beside the peer directory, but peers_dir is not set")
	}
	dir, err := durable.EnsureDir(string(s), 0o700)
	if err != nil {
		return err
	}
	defer dir.Close()
	defer s.lock()()
	all, err := s.Load(h)
	if err != nil {
		return err
	}
	if all, err = change(all); err != nil {
		return err
	}
	return s.write(h, all)
}

// Add gives a holder those of the identities that it lacks, and returns all that it has then. They may be used by
// the holder's present users, and by the devices.
func (s Store) Add(h Holder, added []Identity, devices ...netip.Prefix) (result []Identity, err error) {
	err = s.Update(h, func(all []Identity) ([]Identity, error) {
		users, err := UsersOf(all).With(devices)
		if err != nil {
			return nil, err
		}
		for _, id := range added {
			all = Put(all, id)
		}
		SetUsers(all, users)
		result = all
		return all, nil
	})
	return result, err
}

// Put appends an identity to a list. It replaces one with the same certificate, whose chain may differ.
func Put(all []Identity, id Identity) []Identity {
	all = slices.DeleteFunc(all, func(old Identity) bool { return old.Fingerprint() == id.Fingerprint() })
	return append(all, id)
}

// Delete deletes all identities of a holder, even if its file is damaged.
func (s Store) Delete(h Holder) error {
	if s == "" {
		return nil
	}
	defer s.lock()()
	return s.remove(h.files...)
}

// write replaces a holder's files. The caller holds the lock.
func (s Store) write(h Holder, all []Identity) error {
	if len(all) == 0 {
		return s.remove(h.files...)
	}
	b, err := marshalRecord(h, all)
	if err != nil {
		return err
	}
	defer clear(b)
	dir, err := os.OpenRoot(string(s))
	if err != nil {
		return err
	}
	defer dir.Close()
	permit := func(f *os.File) error { return durable.InheritOwner(dir, f.Chown) }
	for _, file := range h.files {
		if err := durable.ReplaceIn(dir, file, b, permit); err != nil {
			return err
		}
	}
	return nil
}

func (s Store) remove(files ...string) error {
	for _, file := range files {
		if err := durable.Remove(s.path(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Enrol gives a joining site the identities of the first source that has any, and nothing that its
// key had before. It then calls admit, which puts the key into effect. The sources are deleted only
// after that, so a crash or an error loses nothing.
func (s Store) Enrol(site Holder, sources []Holder, admit func() error) error {
	if s == "" {
		return admit()
	}
	defer s.lock()()
	var files []string
	for _, source := range sources {
		files = append(files, source.files...)
	}
	all, err := s.Load(Holder{files: files})
	if err != nil {
		return err
	}
	if err := s.write(site, all); err != nil {
		return err
	}
	if err := admit(); err != nil {
		return errors.Join(err, s.remove(site.files...))
	}
	_ = s.remove(files...) // The sweeper deletes what remains.
	return nil
}

// list returns the names of the files that have one of the suffixes.
func (s Store) list(suffixes ...string) (files []string, err error) {
	entries, err := os.ReadDir(string(s))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if slices.Contains(suffixes, filepath.Ext(e.Name())) {
			files = append(files, e.Name())
		}
	}
	return files, err
}

// Forget deletes the identities of a removed site, including those under its earlier keys. It spares
// the keys of the remaining peers, because the site may only have been renamed.
func (s Store) Forget(site Holder, remaining []config.Peer) error {
	files, err := s.list(siteSuffix)
	if len(files) == 0 {
		return err
	}
	defer s.lock()()
	inUse := make(map[string]bool)
	for _, p := range remaining {
		for _, file := range Peer(&p).files {
			inUse[file] = true
		}
	}
	for _, file := range files {
		if inUse[file] {
			continue
		}
		r, _ := readRecord(s.path(file)) // A damaged file is recognised only by its key.
		if slices.Contains(site.files, file) || (r.Site != "" && r.Site == site.Site) {
			err = errors.Join(err, s.remove(file))
		}
	}
	return err
}

// DeleteExpired deletes the identities of expired invitations, in case no gateway runs to do so. It
// leaves the files that it cannot read or delete, which the gateway reports.
func (s Store) DeleteExpired(now time.Time) {
	files, _ := s.list(invitationSuffix)
	for _, file := range files {
		if r, err := readRecord(s.path(file)); err == nil && !now.Before(r.Expires) {
			_ = s.remove(file)
		}
	}
}
