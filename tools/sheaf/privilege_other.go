//go:build !linux

package main

import (
	"os"

	"sheaf/engine"
)

// dropCapabilities has none to drop: a gateway is its user here, who need not be root.
func dropCapabilities(uint32) error { return nil }

func deniedWithoutPrivilege(needs []engine.Need) []engine.Need { return denied(needs) }

// copyACL leaves f the access control list that its folder gave it.
func copyACL(*os.File, string) error { return nil }
