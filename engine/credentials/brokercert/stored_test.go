package brokercert

import (
	"path/filepath"
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredCopiesOpen(t *testing.T) {
	stored.Each(t, "copies", func(t *testing.T, f stored.Files) {
		server := CopiesFor(filepath.Join(f.Dir, "sheaf.toml")).Path("broker.example.com:8883")
		subjects := map[string]string{server: "CN=broker"}
		if f.Has("*/*client-ca*") {
			subjects[CACopyBeside(server)] = "CN=ca"
		}

		missing := filepath.Join(f.Dir, "missing")
		for path, want := range subjects {
			files := Files{Certificate: missing, PrivateKey: missing, Copy: path}
			pair, err := files.Read(nil)
			if err != nil {
				t.Fatal(err)
			}
			stored.Want(t, "the copy's subject", pair.Leaf.Subject, want)
			stored.Want(t, "whether the copy is up to date", files.CopyHolds(pair), "true")
		}
	})
}
