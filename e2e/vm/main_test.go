//go:build linux

package vm

import (
	"os"
	"testing"

	"sheaf/e2e/internal/lab"
	_ "sheaf/internal/testbed/testenv"
)

// roles lists the processes that these tests start on nodes, besides those of the lab.
var roles = map[string]lab.Role{
	"dns":  lab.NewRole(serveDNS),
	"sink": lab.NewRole(countDatagrams),
}

func TestMain(m *testing.M) {
	code := lab.Main(m, roles)
	removeImages()
	os.Exit(code)
}
