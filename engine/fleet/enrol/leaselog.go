package enrol

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/cidr"
	"sheaf/internal/base/durable"
	"sheaf/tunnel"
)

const (
	leaseLogFile = "assigned"
	// maxLeaseLogSize leaves about 500 bytes for each file of the largest peer directory.
	maxLeaseLogSize = 128 << 20
	// maxReleased limits the released names, and the released prefixes. The oldest are forgotten.
	maxReleased = 100_000
)

// A leaseLog records every name and prefix that a peer of the hub has or has had. It follows the
// peers, so it also covers those that were added by hand. It is not safe for concurrent use.
type leaseLog struct {
	store    Store
	assigned assigned
	// files holds the last reading of the peer directory.
	files map[string]holding
	// text is the stored form that was last read or written. It shows whether another replica has written since.
	text    []byte
	unsaved bool
}

// assigned is the stored part of a lease log. A tunnel address is a prefix of full length.
type assigned struct {
	Names    map[string]tenure       `json:"names"`
	Prefixes map[netip.Prefix]tenure `json:"prefixes"`
}

// A tenure says which peer last had a name or a prefix, and when it was first found to have
// given that up.
type tenure struct {
	Peer     string    `json:"peer,omitempty"` // It is empty for a name.
	Released time.Time `json:"released,omitzero"`
}

func (t tenure) held() bool { return t.Released.IsZero() }

// openLeaseLog reads the lease log of a store, and adds the assignments of the store's invitations.
// Those are all that a hub without a lease log knows of its removed sites.
func openLeaseLog(store Store) (*leaseLog, error) {
	l := &leaseLog{store: store}
	l.assigned = assigned{map[string]tenure{}, map[netip.Prefix]tenure{}}
	for a := range store.assignments() {
		for _, p := range slices.Concat(hostPrefixes(a.Addresses), a.Mapped) {
			l.assigned.Prefixes[p] = tenure{Peer: a.Name}
		}
		l.assigned.Names[a.Name] = tenure{}
	}
	if err := l.load(); err != nil {
		return nil, err
	}
	return l, nil
}

// load takes over the stored entries, unless the file is unchanged.
func (l *leaseLog) load() error {
	path := filepath.Join(string(l.store), leaseLogFile)
	text, err := boundedfile.Read(path, maxLeaseLogSize)
	if err == nil && len(text) > 0 && bytes.Equal(text, l.text) {
		return nil
	}
	var stored assigned
	if err == nil {
		stored, err = parseRecord[assigned](path, text)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; restore that file, or move it away to have it rebuilt", err)
	}
	l.text = text
	maps.Copy(l.assigned.Names, stored.Names)
	maps.Copy(l.assigned.Prefixes, stored.Prefixes)
	maps.DeleteFunc(l.assigned.Prefixes, func(p netip.Prefix, _ tenure) bool { return !p.IsValid() })
	l.unsaved = len(l.assigned.Names) != len(stored.Names) || len(l.assigned.Prefixes) != len(stored.Prefixes)
	return nil
}

// hasRecorded reports whether the stored lease log has all these names as held. It searches the text, because
// decoding it would cost far more than a join does.
func (s Store) hasRecorded(names []string) bool {
	text, _ := boundedfile.Read(filepath.Join(string(s), leaseLogFile), maxLeaseLogSize) // An update reports the error.
	for _, name := range names {
		object, _ := json.Marshal(map[string]tenure{name: {}}) // This type cannot fail.
		if !bytes.Contains(text, object[1:len(object)-1]) {
			return false
		}
	}
	return true
}

// update brings the lease log in line with the peer directory and with the prefixes that are in
// effect, and saves it. After an error, what is free is not known.
func (l *leaseLog) update(now time.Time, peers reading, inEffect iter.Seq2[netip.Prefix, string]) error {
	if err := l.load(); err != nil {
		return err
	}
	err := l.refresh(now, peers, inEffect)
	return errors.Join(err, l.save())
}

// refresh is like update, but does not save. Commands use it, because only the gateway writes the lease log.
func (l *leaseLog) refresh(now time.Time, peers reading, inEffect iter.Seq2[netip.Prefix, string]) error {
	isDirectoryAway := errors.Is(peers.err, fs.ErrNotExist)
	if peers.err != nil && !isDirectoryAway {
		return peers.err
	}
	l.files = peers.files
	held, err := l.heldNow(inEffect)

	// A peer keeps what it had while its file is invalid, or while the whole directory is away.
	keepsAll := func(peer string) bool { return isDirectoryAway || l.files[peer].guessed }
	keepsName := func(name string, _ tenure) bool { return keepsAll(name) }
	keepsPrefix := func(_ netip.Prefix, t tenure) bool { return keepsAll(t.Peer) }

	namesChanged := follow(l.assigned.Names, held.Names, now, keepsName)
	prefixesChanged := follow(l.assigned.Prefixes, held.Prefixes, now, keepsPrefix)
	if namesChanged || prefixesChanged {
		l.unsaved = true
	}
	return err
}

// heldNow returns the names and prefixes of the valid peer files, and those that are in effect. It also returns an
// error if a file cannot be read and the lease log does not know what that peer holds.
func (l *leaseLog) heldNow(inEffect iter.Seq2[netip.Prefix, string]) (held assigned, err error) {
	held.Names = make(map[string]tenure, len(l.assigned.Names))
	held.Prefixes = make(map[netip.Prefix]tenure, len(l.assigned.Prefixes))
	for _, name := range slices.Sorted(maps.Keys(l.files)) {
		before, isKnown := l.assigned.Names[name]
		isRecorded := isKnown && before.held()
		switch f := l.files[name]; {
		case f.err != nil && !isRecorded:
			err = f.err
		case !f.guessed:
			held.Names[name] = tenure{}
			for _, p := range f.prefixes {
				held.Prefixes[p] = tenure{Peer: name}
			}
		}
	}

	for p, name := range inEffect {
		held.Names[name] = tenure{}
		held.Prefixes[p] = tenure{Peer: name}
	}
	return held, err
}

// hold enters the prefixes that have come into effect since the last update, without reading the peer directory.
func (l *leaseLog) hold(inEffect iter.Seq2[netip.Prefix, string]) {
	for p, name := range inEffect {
		if t := (tenure{Peer: name}); l.assigned.Prefixes[p] != t {
			l.assigned.Prefixes[p] = t
			l.assigned.Names[name] = tenure{}
			l.unsaved = true
		}
	}
}

// follow enters what is held now, and releases the rest unless keep objects. It reports whether
// the entries have changed.
func follow[K comparable](entries, held map[K]tenure, now time.Time, keep func(K, tenure) bool) (changed bool) {
	for k, t := range held {
		if before, known := entries[k]; !known || before != t {
			entries[k] = t
			changed = true
		}
	}
	var released []K
	for k, t := range entries {
		if _, stays := held[k]; !stays && t.held() && !keep(k, t) {
			t.Released = now.UTC().Truncate(time.Second)
			entries[k] = t
			changed = true
		}
		if !t.held() {
			released = append(released, k)
		}
	}
	if len(released) > maxReleased {
		slices.SortFunc(released, func(a, b K) int { return entries[b].Released.Compare(entries[a].Released) })
		for _, k := range released[maxReleased:] {
			delete(entries, k)
		}
		changed = true
	}
	return changed
}

// save writes the lease log if it has changed.
func (l *leaseLog) save() error {
	if !l.unsaved {
		return nil
	}
	b, err := marshalRecord(l.assigned)
	if err != nil {
		return err
	}
	if len(b) > maxLeaseLogSize {
		return fmt.Errorf("the record of assignments would be larger than %d MiB", maxLeaseLogSize>>20)
	}
	dir, err := durable.EnsureDir(string(l.store), 0o700)
	if err != nil {
		return err
	}
	defer dir.Close()
	err = durable.ReplaceIn(dir, leaseLogFile, b, func(f *os.File) error { return durable.InheritOwner(dir, f.Chown) })
	if err != nil {
		return err
	}
	l.text = b
	l.unsaved = false
	return nil
}

// hasFile reports whether anything in the peer directory takes a name.
func (l *leaseLog) hasFile(name string) bool {
	_, has := l.files[name]
	return has
}

// wasUsed reports whether a peer has or has had a name.
func (l *leaseLog) wasUsed(name string) bool {
	_, used := l.assigned.Names[name]
	return used || l.hasFile(name)
}

// fileWithKey returns the name of a peer whose file has a key, or "".
func (l *leaseLog) fileWithKey(key tunnel.Fingerprint) string {
	for name, f := range l.files {
		if slices.Contains(f.keys, key) {
			return name
		}
	}
	return ""
}

// overlapping returns the prefixes that overlap a range and whose tenure matches. The guesses
// from invalid files count as held, unless they exceed the range, which suggests a wrong guess.
func (l *leaseLog) overlapping(within netip.Prefix, match func(tenure) bool) (all []netip.Prefix) {
	for p, t := range l.assigned.Prefixes {
		if p.Overlaps(within) && !isDefaultRoute(p) && match(t) {
			all = append(all, p)
		}
	}
	for name, f := range l.files {
		for _, p := range f.prefixes {
			if f.guessed && cidr.Covers(within, p) && match(tenure{Peer: name}) {
				all = append(all, p)
			}
		}
	}
	return all
}
