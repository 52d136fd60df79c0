package enrol

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sheaf/engine/fleet/replica"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/versioned"
	"sheaf/tunnel"
)

// A Store is the path of a directory of invitations:
//
//	assigned                the lease log of every name and prefix that a peer has had
//	ID/invitation           the terms, and the hash of the secret
//	ID/hub                  the fingerprint that the token pins
//	ID/FINGERPRINT.pending  a site's assignment, written before its peer file
//	ID/FINGERPRINT.joined   the same file, renamed once the peer file exists
//
// Package replica keeps its files here too. Its lock covers each decision about an invitation or a use.
// No file is modified in place, so readers need no lock.
type Store string

const (
	storeVersion = 1
	// replacementVersion is the version of the terms of a replacement, and of no other file.
	replacementVersion = 2

	maxRecordSize  = 64 << 10
	invitationFile = "invitation"
	hubFile        = "hub"
)

// A claimState says how far a site's enrolment has come. It is the suffix of the site's file.
type claimState string

const (
	unclaimed claimState = ""
	pending   claimState = ".pending"
	joined    claimState = ".joined"
)

// A record is the content of a file in the store.
type record[T any] struct {
	versioned.Version `json:"version"`
	Data              T `json:"data"`
}

type storedInvitation struct {
	Hash string `json:"sha256"`
	Invitation
}

func (s Store) path(id, name string) string { return filepath.Join(string(s), id, name) }

func readRecord[T any](path string, limit int64) (data T, err error) {
	b, err := boundedfile.Read(path, limit)
	if err != nil {
		return data, err
	}
	return parseRecord[T](path, b)
}

func parseRecord[T any](path string, b []byte) (data T, err error) {
	var r record[json.RawMessage]
	err = formatOf(replacementVersion).Unmarshal(b, &r)
	if err == nil {
		err = json.Unmarshal(r.Data, &data)
	}
	if err == nil && r.Version != versionOf(data) {
		err = fmt.Errorf("it has version %d, but the content of version %d", r.Version, versionOf(data))
	}
	if err != nil {
		return data, fmt.Errorf("reading %s: %w", path, err)
	}
	return data, nil
}

// versionOf returns the oldest version that can hold the data.
func versionOf(data any) versioned.Version {
	if inv, ok := data.(storedInvitation); ok && inv.isReplacement() {
		return replacementVersion
	}
	return storeVersion
}

func formatOf(v versioned.Version) *versioned.Format {
	return &versioned.Format{Version: v, Layout: versioned.Line}
}

func marshalRecord(data any) ([]byte, error) {
	return formatOf(versionOf(data)).Marshal(&record[any]{Data: data})
}

func writeRecord(dir *os.Root, name string, data any) error {
	b, err := marshalRecord(data)
	if err != nil {
		return err
	}
	return durable.CreateIn(dir, name, b, func(f *os.File) error { return durable.InheritOwner(dir, f.Chown) })
}

// change applies a durable change to the directory of an existing invitation.
func (s Store) change(id string, apply func(*os.Root) error) error {
	dir, err := os.OpenRoot(s.path(id, ""))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := apply(dir); err != nil {
		return fmt.Errorf("writing to %s: %w", dir.Name(), err)
	}
	return durable.SyncDir(dir)
}

func (s Store) add(t Token, inv Invitation) error {
	dir, err := durable.EnsureDir(s.path(t.ID(), ""), 0o700)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := writeRecord(dir, hubFile, t.Hub.String()); err != nil {
		return err
	}
	return writeRecord(dir, invitationFile, storedInvitation{t.secret.hash(), inv})
}

// pin records the key of an invitation that was stored without it.
func (s Store) pin(id string, hub tunnel.Fingerprint) error {
	return s.change(id, func(dir *os.Root) error { return writeRecord(dir, hubFile, hub.String()) })
}

func (s Store) read(id string) (storedInvitation, error) {
	replica.Revalidate(s.path(id, ""))
	path := s.path(id, invitationFile)
	stored, err := readRecord[storedInvitation](path, maxRecordSize)
	if err != nil {
		return stored, err
	}
	if err := stored.check(); err != nil {
		return stored, fmt.Errorf("reading %s: %w", path, err)
	}
	return stored, nil
}

// find returns the invitation of a secret, or an error that matches [fs.ErrNotExist].
func (s Store) find(secret secret) (Invitation, error) {
	replica.Revalidate(string(s))
	stored, err := s.read(secret.id())
	if err == nil && subtle.ConstantTimeCompare([]byte(stored.Hash), []byte(secret.hash())) != 1 {
		return Invitation{}, fs.ErrNotExist
	}
	return stored.Invitation, err
}

// An Entry is an invitation in a store.
type Entry struct {
	ID string `json:"id"`
	Invitation
	Used int `json:"used"`
	// Hub is the fingerprint that the token pins. It is empty if that is unknown.
	Hub string `json:"hub,omitempty"`

	pending []tunnel.Fingerprint
}

// A State says whether an invitation admits new sites.
type State string

const (
	stateOpen    State = "open"
	stateUsed    State = "used"
	stateExpired State = "expired"
	stateOldKey  State = "old-key"
)

// State returns "open", "used" or "expired".
func (e *Entry) State(now time.Time) State {
	switch {
	case e.Used >= e.Uses:
		return stateUsed
	case !now.Before(e.Expires):
		return stateExpired
	}
	return stateOpen
}

// StateFor is like State for a hub with the given key. It returns "old-key" in place of "open" if the
// token pins another, because a site then takes the hub for an impostor.
func (e *Entry) StateFor(now time.Time, hub tunnel.Fingerprint) State {
	state := e.State(now)
	if state == stateOpen && e.Hub != "" && e.Hub != hub.String() {
		return stateOldKey
	}
	return state
}

// entry counts the uses of an invitation. An unfinished enrolment counts as a use.
func (s Store) entry(id string, inv Invitation) (Entry, error) {
	e := Entry{ID: id, Invitation: inv}
	e.Hub, _ = readRecord[string](s.path(id, hubFile), maxRecordSize) // The token works without this file.
	files, err := os.ReadDir(s.path(id, ""))
	for _, f := range files {
		switch claimState(filepath.Ext(f.Name())) {
		case pending:
			if key, err := tunnel.ParseFingerprint(strings.TrimSuffix(f.Name(), string(pending))); err == nil {
				e.pending = append(e.pending, key)
			}
			e.Used++
		case joined:
			e.Used++
		}
	}
	return e, err
}

func isID(s string) bool {
	_, err := hex.DecodeString(s)
	return err == nil && len(s) == idLength
}

// List returns the readable invitations, sorted by name, and an error for the others.
func (s Store) List() (all []Entry, err error) {
	dirs, err := os.ReadDir(string(s))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	errs := []error{err}
	for _, d := range dirs {
		if !isID(d.Name()) {
			continue
		}
		var e Entry
		stored, err := s.read(d.Name())
		if err == nil {
			e, err = s.entry(d.Name(), stored.Invitation)
		}
		if err == nil {
			all = append(all, e)
		} else if !errors.Is(err, fs.ErrNotExist) { // Otherwise it is being created or revoked.
			errs = append(errs, err)
		}
	}
	slices.SortFunc(all, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), a.Expires.Compare(b.Expires))
	})
	return all, errors.Join(errs...)
}

// sweep deletes the invitations whose retention has ended, and returns those that still admit
// new sites at a hub with the given key. It leaves unreadable ones alone.
func (s Store) sweep(now time.Time, hub tunnel.Fingerprint) (open []Entry) {
	all, _ := s.List()
	for _, e := range all {
		if now.Sub(e.Expires) > retention {
			_ = s.remove(e.ID) // The next sweep tries again.
		} else if e.StateFor(now, hub) == stateOpen {
			open = append(open, e)
		}
	}
	return open
}

// Revoke deletes the invitation with an ID, or all those with a name, and returns their IDs.
// Sites that have joined remain peers.
func (s Store) Revoke(nameOrID string) (ids []string, err error) {
	lock, err := replica.NewLocker(replica.Dir(s)).Lock(context.Background())
	if err != nil {
		return nil, err
	}
	defer lock.Release()
	if isID(nameOrID) {
		if err := s.remove(nameOrID); err == nil {
			return []string{nameOrID}, nil
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	all, listErr := s.List()
	for _, e := range all {
		if e.Name == nameOrID {
			if err := s.remove(e.ID); err != nil {
				return ids, err
			}
			ids = append(ids, e.ID)
		}
	}
	if len(ids) == 0 {
		return nil, cmp.Or(listErr, advice.Errorf(`no invitation has the name or ID %q; see "%s"`,
			nameOrID, advice.Here("sheaf invite --list")))
	}
	return ids, nil
}

// remove deletes the terms before the assignments, so that a crash cannot restore any uses.
func (s Store) remove(id string) error {
	if err := s.change(id, func(dir *os.Root) error { return dir.Remove(invitationFile) }); err != nil {
		return err
	}
	return os.RemoveAll(s.path(id, ""))
}

func claimFile(key tunnel.Fingerprint, state claimState) string { return key.String() + string(state) }

// claimOf returns what an invitation has assigned to a key.
func (s Store) claimOf(id string, key tunnel.Fingerprint) (Assignment, claimState, error) {
	for _, state := range []claimState{joined, pending} {
		if a, err := readRecord[Assignment](s.path(id, claimFile(key, state)), maxRecordSize); !errors.Is(err,
			fs.ErrNotExist) {
			return a, state, err
		}
	}
	return Assignment{}, unclaimed, nil
}

// assignments yields what the invitations have given to sites. It skips unreadable files, because
// the peer files have the same facts about every site that has not been removed.
func (s Store) assignments() iter.Seq[Assignment] {
	return func(yield func(Assignment) bool) {
		names, _ := fs.Glob(os.DirFS(string(s)), "*/*"+string(joined)) // The pattern is valid.
		for _, name := range names {
			if a, err := readRecord[Assignment](filepath.Join(string(s), name), maxRecordSize); err == nil &&
				!yield(a) {
				return
			}
		}
	}
}

// claim takes one use of an invitation for a key.
func (s Store) claim(id string, key tunnel.Fingerprint, a Assignment) error {
	return s.change(id, func(dir *os.Root) error { return writeRecord(dir, claimFile(key, pending), a) })
}

// release gives the use of a pending claim back.
func (s Store) release(id string, key tunnel.Fingerprint) error {
	return s.change(id, func(dir *os.Root) error { return dir.Remove(claimFile(key, pending)) })
}

// confirm records that the peer of a pending claim exists. It will never be added again.
func (s Store) confirm(id string, key tunnel.Fingerprint) error {
	return s.change(id, func(dir *os.Root) error {
		err := dir.Rename(claimFile(key, pending), claimFile(key, joined))
		if errors.Is(err, fs.ErrNotExist) { // A replica that starts or reloads confirms claims without the lock.
			replica.Revalidate(dir.Name())
			_, err = dir.Stat(claimFile(key, joined))
		}
		return err
	})
}

// confirmSaved confirms those pending claims of the invitations whose peer has been saved.
func (s Store) confirmSaved(all []Entry, isSaved func(tunnel.Fingerprint) bool) (err error) {
	for _, e := range all {
		for _, key := range e.pending {
			if isSaved(key) {
				err = errors.Join(err, s.confirm(e.ID, key))
			}
		}
	}
	return err
}

// ConfirmPeer finishes the enrolment of a peer with these keys, in case its replica was killed before it did so.
// The site's token could otherwise undo the peer's removal.
func ConfirmPeer(s Store, keys []tunnel.Fingerprint) error {
	all, _ := s.List() // An unreadable invitation admits no site.
	return s.confirmSaved(all, func(key tunnel.Fingerprint) bool { return slices.Contains(keys, key) })
}
