//go:build !linux

package configedit

import "os"

// copyACL does nothing here, so f keeps the access control list that it inherited.
func copyACL(*os.File, string) error { return nil }
