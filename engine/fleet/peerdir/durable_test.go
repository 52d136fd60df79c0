package peerdir

import (
	"path/filepath"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/internal/base/durable/durabletest"
)

func TestPeerFileAndRecordSurviveAPowerFailure(t *testing.T) {
	disk := durabletest.Watch(t, t.TempDir())
	f := &fixture{t: t, path: filepath.Join(disk.Dir, "peers"), record: filepath.Join(disk.Dir, "lib/state.files")}
	f.open()
	p, err := config.ParsePeer("a", []byte(peerText(1, 1)))
	f.must(err)
	apply := func(name string) error {
		_, err := f.Sync(name)
		return err
	}
	disk.Check(func() error { return f.Create(p, apply) }, durabletest.Content("peers/a.toml"))
	disk.Check(f.SaveRecord, durabletest.Content("lib/state.files"))
	disk.Check(func() error { return configedit.RemovePeer(f.path, "a") }, durabletest.Content("peers/a.toml"))
	f.must(apply("a"))
	disk.Check(f.SaveRecord, durabletest.Content("lib/state.files"))
}
