//go:build linux

package e2e

import (
	"os"
	"testing"

	"sheaf/e2e/internal/lab"
	_ "sheaf/internal/testbed/testenv"
)

// roles lists the processes that these tests start on nodes, besides those of the lab.
var roles = map[string]lab.Role{
	"connect":         lab.NewRole(connectMany),
	"first-dials":     lab.NewRole(dialFirst),
	"handshake-flood": lab.NewRole(floodHandshakes),
	"hostile":         lab.NewRole(runHostilePeer),
	"inject":          lab.NewRole(inject),
	"refused":         lab.NewRole(dialRefused),
	"storm":           lab.NewRole(storm),
	"unusual":         lab.NewRole(sendUnusual),
	"versioned-peer":  lab.NewRole(runVersionedPeer),
}

func TestMain(m *testing.M) { os.Exit(lab.Main(m, roles)) }
