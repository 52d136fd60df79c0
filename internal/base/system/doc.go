// Package system hides the differences between Unix and Windows in socket errors, file permissions, wording
// and CPU time.
//
// Limitations: Windows uses access control lists instead of an owner and a mode. This package does not examine
// them.
package system

// These are the permissions that [Access] can check, as in access(2).
const (
	Search = 1 << iota
	Write
	Read
)
