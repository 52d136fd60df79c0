// Package boundedfile reads whole files into memory, up to a size limit.
//
// A regular file that is too large is refused without being read. A pipe or a device has no
// known size, so it is refused after one byte more than the limit has been read.
package boundedfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"
)

// A TooLargeError reports that a file exceeds its size limit. It is always wrapped in an
// [fs.PathError], which names the file.
type TooLargeError struct {
	Limit int64 // Limit is the largest accepted size in bytes.
}

func (e *TooLargeError) Error() string {
	n := e.Limit
	unit := "bytes"
	for _, larger := range []string{"KiB", "MiB", "GiB"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n = n / 1024
		unit = larger
	}
	return fmt.Sprintf("file is larger than the limit of %d %s", n, unit)
}

// Read returns the contents of the named file, which may hold at most limit bytes.
func Read(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadOpen(f, limit)
}

// ReadOpen is like [Read] for a file that the caller has opened and not yet read.
func ReadOpen(f *os.File, limit int64) ([]byte, error) {
	tooLarge := &fs.PathError{Op: "read", Path: f.Name(), Err: &TooLargeError{Limit: limit}}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > limit {
		return nil, tooLarge
	}
	// A regular file can grow while it is read, and files under /proc report a size of zero.
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(b)) > limit {
		return nil, tooLarge
	}
	return b, nil
}

// A ReadError marks an error as one about a file as a whole, and not about its content.
type ReadError struct{ Err error }

func (e ReadError) Error() string { return e.Err.Error() }
func (e ReadError) Unwrap() error { return e.Err }
