// Package boundedfile reads whole files into memory, up to a size limit.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
package boundedfile

import (
	"os"

	"sheaf/internal/base/boundedfile"
)

// A TooLargeError reports that a file exceeds its size limit, which the field Limit gives in bytes.
type TooLargeError = boundedfile.TooLargeError

// Read returns the contents of the named file, which may hold at most limit bytes.
func Read(path string, limit int64) ([]byte, error) { return boundedfile.Read(path, limit) }

// ReadOpen is like [Read] for a file that the caller has opened and not yet read.
func ReadOpen(f *os.File, limit int64) ([]byte, error) { return boundedfile.ReadOpen(f, limit) }
