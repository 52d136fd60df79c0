//go:build !linux

package configedit

import "os"

// copyACL leaves f the access control list that its folder gave it.
func copyACL(*os.File, string) error { return nil }
