//go:build linux

package bench

import (
	"os"
	"testing"

	"sheaf/e2e/internal/lab"
	_ "sheaf/internal/testbed/testenv"
)

// roles lists the processes that these tests start on nodes, besides those of the lab.
var roles = map[string]lab.Role{
	"fleet":         lab.NewRole(runFleet),
	"join":          lab.NewRole(joinSites),
	"play":          lab.NewRole(play),
	"throttle":      lab.NewRole(throttle),
	"time-connects": lab.NewRole(timeConnects),
}

func TestMain(m *testing.M) { os.Exit(lab.Main(m, roles)) }
