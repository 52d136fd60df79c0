// Package system hides the differences between Unix and Windows in socket errors and file permissions.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
package system

import (
	"io/fs"

	"sheaf/internal/base/system"
)

// These are the permissions that [Access] can check, as in access(2).
const (
	Search = system.Search
	Write  = system.Write
	Read   = system.Read
)

// These are the socket errors as this operating system returns them.
const (
	EADDRINUSE    = system.EADDRINUSE
	EADDRNOTAVAIL = system.EADDRNOTAVAIL
	ECONNREFUSED  = system.ECONNREFUSED
	ECONNRESET    = system.ECONNRESET
	EHOSTUNREACH  = system.EHOSTUNREACH
	ENETUNREACH   = system.ENETUNREACH
	EPIPE         = system.EPIPE
	ETIMEDOUT     = system.ETIMEDOUT
)

// Owner returns the owner and group of a file. If ok is false, the file has neither, as on Windows.
func Owner(info fs.FileInfo) (uid, gid int, ok bool) { return system.Owner(info) }

// Access returns an error unless the calling thread has the permissions how on path. On Windows, it
// checks only that path exists.
func Access(path string, how uint32) error { return system.Access(path, how) }
