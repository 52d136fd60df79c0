//go:build !unix

package identity

import "io/fs"

// checkOwner accepts every file on systems without numeric owners.
func checkOwner(string, fs.FileInfo) error { return nil }
