package keylog

import (
	"errors"
	"time"
)

// A FileConfig says which file a Follower reads.
type FileConfig struct {
	Path  string
	Empty bool // Empty erases lines after reading them, which needs write permission.

	// Changed is an optional callback for every change of Fault, including a
	// fault at the start. It runs on the goroutine that read the file.
	Changed func(FileStatus)
}

// A FileStatus describes the state of a key log.
type FileStatus struct {
	Path   string
	Fault  error     // Fault is the error that prevents reading or erasing the file, or nil.
	Grew   time.Time // Grew is when new data was last found, or zero if none has been.
	Bytes  uint64    // Bytes counts the bytes read.
	Opened uint64    // Opened counts the successive files that were opened at Path.
	OnDisk bool      // OnDisk is true unless the file is on a tmpfs or ramfs.
}

// ErrRefused reports that a key log is not read, usually because of its file
// type or permissions.
var ErrRefused = errors.New("key log is refused")
