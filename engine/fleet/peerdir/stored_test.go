package peerdir

import (
	"testing"

	"sheaf/engine/config"
	"sheaf/internal/testbed/stored"
	"sheaf/tunnel"
)

func TestStoredPeerFilesOpen(t *testing.T) {
	stored.Each(t, "peers", func(t *testing.T, f stored.Files) {
		index, err := config.NewPeerIndex(&config.Config{Listen: ":4747"}, tunnel.Fingerprint{})
		if err != nil {
			t.Fatal(err)
		}
		d := Open(f.Path("peers"), f.Path("*.files"), index)
		stored.Want(t, "the faults and warnings", []any{d.Faults(), d.Warnings()}, "[[] []]")
		stored.Want(t, "the number of peers", len(d.Peers()), "2")

		// The record decides a conflict only if this release computes the same digests.
		r := loadRecord(f.Path("*.files"))
		stored.WantWhole(t, f.Text("*.files"), recordFile{recordVersion, r.previous})
		for name, file := range d.files {
			stored.Want(t, "the rank of "+name, r.rank(file), "0")
		}
	})
}
