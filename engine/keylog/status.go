package keylog

import (
	"errors"
	"time"
)

// A FileConfig says which file a Follower reads.
type FileConfig struct {
	Path  string
	Empty bool // punch holes where it has been read; needs the right to write

	// Changed, if there is one, is told whenever Fault changes, also of the first one, by
	// whoever looked.
	Changed func(FileStatus)
}

// A FileStatus tells of a file.
type FileStatus struct {
	Path   string
	Fault  error     // why it is not read, or not emptied; nil: all is well
	Grew   time.Time // when it was last found to have grown; zero: not yet
	Bytes  uint64    // that were read
	Opened uint64    // how many files were found at the path, one after the other
	OnDisk bool      // it is not in memory only, on a tmpfs or ramfs
}

// ErrRefused tells that a key log is not read for what it is, or for who may read it.
var ErrRefused = errors.New("key log is refused")
