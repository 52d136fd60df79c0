// Package peerdir follows a directory that has one file for each peer.
//
// A [Dir] reads the files, decides which of them can be applied, and returns the difference as a
// [Change]. A file that is invalid, or that claims the key or subnet of another peer, has no effect:
// its own peer keeps its last valid settings, and so does every other peer.
//
// The directory is polled, because change notifications miss other clients of a network file system.
//
// In a directory of 1,000 files, it can take 5 s to notice a file that was edited in place.
package peerdir

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/fleet/replica"
	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
)

const (
	// PollInterval is how often [Dir.Poll] should be called.
	PollInterval = 250 * time.Millisecond
	// Editing a file in place does not change its directory, so every file is also checked
	// periodically. The period is this long for each file, which makes the CPU cost constant.
	sweepPerFile = 5 * time.Millisecond
	minSweep     = time.Second
	// maxFiles limits the directory. With more files, it counts as unreadable.
	maxFiles = 250_000
)

// A Change lists the peers that are new or different, and the names of those that are gone.
type Change struct {
	Put    []config.Peer
	Remove []string
}

// Dir is the state of a peer directory. It is not safe for concurrent use.
type Dir struct {
	path string
	// index holds the [[peer]] tables and the active peer of each file.
	index *config.PeerIndex
	files map[string]*file
	// pending holds the files whose text is not in effect.
	pending map[string]*file
	record  record

	// These fields describe the last scan. If unsettled is set, another must confirm it.
	info      fs.FileInfo
	err       error
	scanned   time.Time
	unsettled bool
}

// Open reads a directory and adds its peers to index. An empty path stands for an empty directory.
// recordPath names the file that [Dir.SaveRecord] writes, and may also be empty.
func Open(path, recordPath string, index *config.PeerIndex) *Dir {
	d := &Dir{path: path, index: index, files: map[string]*file{}, pending: map[string]*file{}}
	if path != "" {
		d.record = loadRecord(recordPath)
	}
	d.scan(true)
	return d
}

// Poll returns what has changed. Most calls look only at the directory itself.
//
// A file may be missing or incomplete while it is being replaced. Either state therefore counts
// only once two consecutive calls have seen it. The result scanned is false if no file was checked.
func (d *Dir) Poll() (c Change, scanned bool) {
	replica.Revalidate(d.path)
	info, _ := os.Stat(d.path) // The scan reports the error.
	sweep := max(minSweep, time.Duration(len(d.files))*sweepPerFile)
	if !d.unsettled && tabledir.Unchanged(d.info, info) && time.Since(d.scanned) < sweep {
		return Change{}, false
	}
	return d.scan(false), true
}

// Reload moves the peers to the index of a new configuration, and reads every file again. Peers
// that conflict with the new configuration are dropped.
func (d *Dir) Reload(index *config.PeerIndex) {
	d.index = index
	for name, f := range d.files {
		f.info = nil
		if f.active.peer != nil && index.Add(f.active.peer) != nil {
			f.active = version{}
			d.pending[name] = f
			d.record.stale = true
		}
	}
	d.scan(true)
}

// Sync reads the file of one peer without delay. The error says why the file is not in effect. A
// missing file is not an error, and removes the peer.
func (d *Dir) Sync(name string) (Change, error) {
	if err := tabledir.CheckName(name); err != nil {
		return Change{}, err
	}
	if _, err := statDirectory(d.path); err != nil {
		return Change{}, err
	}
	info, err := tabledir.Stat(tabledir.Path(d.path, name))
	if err != nil {
		return Change{}, err
	}
	f := d.file(name)
	d.read(f, info, true)
	return d.resolve(), f.err
}

// Has reports whether the named peer is in effect and comes from a file.
func (d *Dir) Has(name string) bool { return d.files[name] != nil && d.files[name].active.peer != nil }

// Lookup returns the named peer, from a file or a [[peer]] table, or nil. It must not be modified.
func (d *Dir) Lookup(name string) *config.Peer { return d.index.ByName(name) }

// Peers returns the peers of the files, sorted by name.
func (d *Dir) Peers() []config.Peer {
	peers := make([]config.Peer, 0, len(d.files))
	for _, name := range slices.Sorted(maps.Keys(d.files)) {
		if p := d.files[name].active.peer; p != nil {
			peers = append(peers, *p)
		}
	}
	return peers
}

// Faults returns the error of the directory, if any, followed by those of its files.
func (d *Dir) Faults() (all []error) {
	if d.err != nil {
		all = append(all, fmt.Errorf("peers_dir: %w", d.err))
	}
	for _, name := range slices.Sorted(maps.Keys(d.pending)) {
		if f := d.pending[name]; f.settled && f.err != nil {
			all = append(all, f.err)
		}
	}
	return all
}

// Warning describes the deprecated or ambiguous forms in the file of a peer that is in effect. It
// returns "" if there are none.
func (d *Dir) Warning(name string) string {
	f := d.files[name]
	if f == nil || f.active.warning == "" {
		return ""
	}
	return f.path + ": " + f.active.warning
}

// Warnings returns the first warnings of all files, and a last entry that counts any others.
func (d *Dir) Warnings() (all []string) {
	for name := range d.files {
		if warning := d.Warning(name); warning != "" {
			all = append(all, warning)
		}
	}
	slices.Sort(all)
	if more := len(all) - maxListed; more > 0 {
		return append(all[:maxListed], fmt.Sprintf("and %d more in other peer files", more))
	}
	return all
}

// scan checks every file. If final is set, what it finds needs no confirmation.
func (d *Dir) scan(final bool) Change {
	if d.path == "" {
		return Change{}
	}
	previous := d.info
	var present map[string]fs.FileInfo
	d.info, d.err = statDirectory(d.path)
	if d.err == nil {
		present, d.err = tabledir.List(d.path, maxFiles)
	}
	// A second change within the resolution of the directory's timestamp would go unnoticed.
	d.scanned = time.Now()
	d.unsettled = !tabledir.Unchanged(previous, d.info)
	if d.err != nil {
		return d.resolve()
	}
	for name := range present {
		d.file(strings.TrimSuffix(name, tabledir.Suffix))
	}
	for name, f := range d.files {
		if info := present[name+tabledir.Suffix]; !f.settled || !tabledir.Unchanged(f.info, info) {
			d.read(f, info, final)
		}
	}
	c := d.resolve()
	d.record.previous = nil
	return c
}

// file returns the state of the named peer's file, which it creates if necessary.
func (d *Dir) file(name string) *file {
	if d.files[name] == nil {
		d.files[name] = &file{name: name, path: tabledir.Path(d.path, name)}
	}
	return d.files[name]
}

// read reads a file and queues it for resolve. The file is missing if info is nil.
func (d *Dir) read(f *file, info fs.FileInfo, final bool) {
	changed := f.read(info)
	f.settled = final || !changed
	d.unsettled = d.unsettled || !f.settled
	d.pending[f.name] = f
}

// statDirectory refuses a directory in which any user could add a peer.
func statDirectory(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return nil, fmt.Errorf("%s is not a directory", path)
	}
	// Kubernetes mounts a ConfigMap with mode 0777, but read-only.
	if _, _, hasOwner := system.Owner(info); hasOwner &&
		info.Mode()&0o002 != 0 && system.Access(path, system.Write) == nil {
		return nil, fmt.Errorf("any user may add peers to %s, mode %04o: remove that permission with: chmod o-w %s",
			path, info.Mode().Perm(), usertext.ShellQuote(path))
	}
	return info, nil
}
