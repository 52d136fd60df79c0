package peerdir

import "sheaf/internal/base/versioned"

const (
	recordVersion = 1
	maxRecordSize = 64 << 20 // This holds maxFiles entries with the longest name.
)

var recordFormat = versioned.Format{Version: recordVersion, MaxSize: maxRecordSize, DirMode: 0o755}

// A record remembers across a restart which files were in effect, so that a file which was refused
// for a conflict is refused again. Modification times cannot decide that, because a fresh checkout
// or a ConfigMap update resets them. The record only breaks ties, and never admits a peer.
type record struct {
	path string
	// previous holds the digests of the last run, until the directory has been read.
	previous map[string]uint64
	// stale means that the file needs to be written.
	stale bool
}

// recordFile is the stored form of a record.
type recordFile struct {
	versioned.Version `json:"version"`
	Digests           map[string]uint64 `json:"digests"`
}

// loadRecord returns an empty record if the file is missing, damaged or of another version.
func loadRecord(path string) record {
	previous, _ := recordFormat.Read(path, parseDigests)
	return record{path: path, previous: previous}
}

func parseDigests(text []byte) (map[string]uint64, error) {
	var stored recordFile
	err := recordFormat.Unmarshal(text, &stored)
	return stored.Digests, err
}

// rank is lowest for a file that was in effect, higher if it has been edited since, and highest for
// any other file.
func (r *record) rank(f *file) int {
	switch digest, known := r.previous[f.name]; {
	case !known:
		return 2
	case digest != f.latest.digest:
		return 1
	}
	return 0
}

// SaveRecord stores which files are in effect, if that has changed. After an error, it tries again
// at the next change.
func (d *Dir) SaveRecord() error {
	if !d.record.stale || d.record.path == "" || d.record.previous != nil {
		return nil
	}
	d.record.stale = false
	stored := recordFile{Digests: make(map[string]uint64, len(d.files))}
	for name, f := range d.files {
		if f.active.peer != nil {
			stored.Digests[name] = f.active.digest
		}
	}
	return recordFormat.Write(d.record.path, &stored)
}
