package identity

import (
	"path/filepath"
	"testing"

	"sheaf/internal/base/durable/durabletest"
	_ "sheaf/internal/testbed/testenv"
)

func TestKeySurvivesAPowerFailure(t *testing.T) {
	disk := durabletest.Watch(t, t.TempDir())
	key, err := GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	disk.Check(func() error { return key.Save(filepath.Join(disk.Dir, "key")) }, durabletest.Content("key"))
}
