package configedit

import (
	"net/netip"
	"path/filepath"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/durable/durabletest"
	_ "sheaf/internal/testbed/testenv"
)

func TestConfigurationSurvivesAPowerFailure(t *testing.T) {
	path := guestsConfig(t)
	disk, read := durabletest.Watch(t, filepath.Dir(path)), durabletest.Content(filepath.Base(path))
	route := status.Route{Prefix: netip.MustParsePrefix("10.77.0.0/16"), Peer: "a"}
	disk.Check(func() error { return AddRoute(path, route) }, read)
	disk.Check(func() error { return RemoveRoute(path, route) }, read)
	disk.Check(func() error { return AddPort(path, &config.VMPort{Name: "m2", At: "stream:m2"}) }, read)
	disk.Check(func() error { return RemovePort(path, "m2") }, read)
}

func TestPortFileSurvivesAPowerFailure(t *testing.T) {
	disk, read := durabletest.Watch(t, t.TempDir()), durabletest.Content("m2.toml")
	disk.Check(func() error { return AddPort(disk.Dir, &config.VMPort{Name: "m2", At: "stream:m2"}) }, read)
	disk.Check(func() error { return RemovePort(disk.Dir, "m2") }, read)
}
