//go:build linux

package tls

import (
	"os"
	"testing"

	"sheaf/e2e/internal/lab"
)

// roles lists the processes that these tests start on nodes, besides those of the lab.
var roles = map[string]lab.Role{
	"fetch":   lab.NewRole(fetch),
	"proxied": lab.NewRole(plainServer),
	"resume":  lab.NewRole(resumeMany),
}

func TestMain(m *testing.M) { os.Exit(lab.Main(m, roles)) }
