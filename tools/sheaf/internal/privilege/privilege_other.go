//go:build !linux

package privilege

import "sheaf/engine"

// dropCapabilities has none to drop: a gateway is its user here, who need not be root.
func dropCapabilities(uint32) error { return nil }

// DeniedAfterDrop returns the files that a running gateway could not access.
func DeniedAfterDrop(needs []engine.Need) []engine.Need { return denied(needs) }
