//go:build !unix

package tunnel

import "io/fs"

// checkOwner finds nothing where files have no owner's number.
func checkOwner(string, fs.FileInfo) error { return nil }
