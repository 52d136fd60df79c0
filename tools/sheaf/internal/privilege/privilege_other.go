//go:build !linux

package privilege

import "sheaf/engine"

// dropCapabilities does nothing, because only Linux has capabilities.
func dropCapabilities(uint32) error { return nil }

// DeniedAfterDrop returns the files that a running gateway could not access.
func DeniedAfterDrop(needs []engine.Need) []engine.Need { return denied(needs) }
