// Package system gives one name to what Unix and Windows each have their own for: the errors
// of sockets, and who may get at a file.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
//
// Limitations: Windows has access control lists in place of owner and mode, and they are not
// looked at.
package system

// What [Access] asks for, as in access(2).
const (
	Search = 1 << iota
	Write
	Read
)
