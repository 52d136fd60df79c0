package tabledir

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// maxEntries limits the memory of a [Listing].
const maxEntries = 250_000

// A Listing holds the entries of a directory at one moment. Unlike [List], it needs no system call for each file.
type Listing struct {
	// info describes the directory just before its entries were read. It is nil in the zero Listing.
	info fs.FileInfo
	// inodes has the inode number of each entry, including "." and hidden ones.
	// It is empty on systems other than Linux.
	inodes map[string]uint64
}

// ReadListing lists a directory. It returns the zero Listing if that fails, or if there are more than maxEntries.
func ReadListing(directory string) Listing {
	// The final separator keeps a named pipe from blocking, and lets an NFS client revalidate the directory.
	dir, err := os.Open(directory + string(filepath.Separator))
	if err != nil {
		return Listing{}
	}
	defer dir.Close()
	info, err := dir.Stat()
	if err != nil {
		return Listing{}
	}
	inodes, err := readInodes(dir, maxEntries)
	if err != nil {
		return Listing{}
	}
	return Listing{info: info, inodes: inodes}
}

// AddedSince returns the names of the peers or ports that are new since an earlier listing. It reports false unless
// new entries account for all that has happened to the directory. Any file may then have been replaced or removed.
//
// A file that is deleted and written again can get its old inode back. That goes unnoticed beside a new entry.
func (l Listing) AddedSince(earlier Listing) (names []string, ok bool) {
	if len(earlier.inodes) == 0 || !os.SameFile(earlier.info, l.info) || earlier.info.Mode() != l.info.Mode() {
		return nil, false
	}
	for entry, before := range earlier.inodes {
		inode, remains := l.inodes[entry]
		if (remains && inode != before) || (!remains && !isHidden(entry)) {
			return nil, false
		}
	}
	hasGrown := false
	for entry, inode := range l.inodes {
		if _, isKnown := earlier.inodes[entry]; isKnown {
			continue
		}
		if inode == l.inodes["."] { // Some FUSE file systems report one number for all entries.
			return nil, false
		}
		hasGrown = true
		if name, isTable := NameOf(entry); isTable {
			names = append(names, name)
		}
	}
	return names, hasGrown || Unchanged(earlier.info, l.info)
}

// NameOf returns the name of the peer or port that a directory entry stands for. It reports false for other entries.
func NameOf(entry string) (name string, isTable bool) {
	name, hasSuffix := strings.CutSuffix(entry, Suffix)
	return name, hasSuffix && !isHidden(entry)
}

func isHidden(entry string) bool { return strings.HasPrefix(entry, ".") }
