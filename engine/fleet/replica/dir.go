// Package replica coordinates the gateways and commands that share a hub's files, on one host or over NFS.
// It keeps these files in the directory of invitations, because every replica may write there:
//
//	lock               locked by the process that changes the peers, the invitations or the configuration
//	lock.next          locked by the process whose turn is next
//	reload             the last request to reload, with a digest of the configuration
//	replicas/ID        the heartbeat of a running gateway
//	arrivals/ID.NONCE  for that gateway, the sites that have connected to another
//
// The design follows nfs(5), flock(2) and fcntl(2). NFS locks only files that are open for writing, so the lock
// cannot be on a directory. A client caches attributes and missing names, but asks the server whenever a file is
// opened, so readers call [Revalidate]. Changes are polled, and no host's clock is compared with another's.
//
// The mount options nolock, local_lock and nocto defeat this design, and the package does not detect them.
package replica

import (
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/versioned"
)

// A Dir is the path of a hub's directory of invitations. It is empty for a gateway that enrols no sites.
type Dir string

// DirOf returns the directory of a gateway.
func DirOf(cfg *config.Config) Dir {
	if cfg.Enrol == nil {
		return ""
	}
	return Dir(cfg.Enrol.Directory)
}

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// Create makes the directory if it is missing.
func (d Dir) Create() error {
	if d == "" {
		return nil
	}
	root, err := durable.EnsureDir(string(d), 0o700)
	if err != nil {
		return err
	}
	return root.Close()
}

// Revalidate makes an NFS client notice the names that other hosts have added to a directory, replaced or removed.
// The next use of the directory reports any error.
func Revalidate(directory string) {
	if directory == "" {
		return
	}
	if f, err := openDirectory(directory); err == nil {
		f.Close()
	}
}

// openDirectory opens a directory, which an NFS client then compares with the server's. The final separator keeps a
// named pipe from blocking. A final dot would do that too, but Linux does not revalidate "directory/.".
func openDirectory(path string) (*os.File, error) { return os.Open(path + string(filepath.Separator)) }

const (
	noteVersion = 1
	maxNoteSize = 128 << 10
	// maxListed limits the files that are read from a directory. Further replicas work, but are not counted.
	maxListed = 1024
)

var noteFormat = versioned.Format{Version: noteVersion, MaxSize: maxNoteSize}

// A note is the content of a heartbeat, a request to reload or a list of arrivals.
type note struct {
	versioned.Version `json:"version"`
	// Nonce differs with each write.
	Nonce string `json:"nonce"`
	// Digest is the SHA-256 of the configuration that a request is for.
	Digest string `json:"sha256,omitempty"`
	// Hub and Sites are the fingerprints of a replica, and of the sites that have connected to it.
	Hub   string   `json:"hub,omitempty"`
	Sites []string `json:"sites,omitempty"`
}

// readNote returns the zero note if the file is missing or invalid.
func readNote(path string) note {
	n, _ := noteFormat.Read(path, parseNote)
	return n
}

func parseNote(b []byte) (n note, err error) {
	err = noteFormat.Unmarshal(b, &n)
	return n, err
}

func writeNote(path string, n note) error {
	dir, err := durable.EnsureDir(filepath.Dir(path), 0o700)
	if err != nil {
		return err
	}
	defer dir.Close()
	n.Nonce = rand.Text()
	b, _ := noteFormat.Marshal(&n) // This type cannot fail.
	return durable.ReplaceIn(dir, filepath.Base(path), b, func(f *os.File) error {
		return durable.InheritOwner(dir, f.Chown)
	})
}

// list returns the paths of the notes in a subdirectory.
func (d Dir) list(subdirectory string) ([]string, error) {
	Revalidate(string(d))
	dir, err := openDirectory(d.path(subdirectory))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(maxListed)
	if err != nil && err != io.EOF {
		return nil, err
	}
	slices.Sort(names)
	var paths []string
	for _, name := range slices.Compact(names) { // A file that is being replaced may be listed twice.
		if !strings.HasPrefix(name, ".") {
			paths = append(paths, filepath.Join(d.path(subdirectory), name))
		}
	}
	return paths, nil
}
