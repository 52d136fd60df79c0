package siteidentity

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/testbed/stored"
)

func TestStoredIdentitiesOpen(t *testing.T) {
	stored.Each(t, "identities", func(t *testing.T, f stored.Files) {
		for _, path := range f.Paths("peers.identities/*") {
			r, err := readRecord(path)
			if err != nil {
				t.Fatal(err)
			}
			stored.WantWhole(t, stored.Read(t, path), r)
		}

		peer, _, err := config.InspectPeerFile("plant", []byte(f.Text("plant.toml")))
		if err != nil {
			t.Fatal(err)
		}
		id := strings.TrimSuffix(filepath.Base(f.Path("peers.identities/*"+invitationSuffix)), invitationSuffix)
		store := Store(f.Path("peers.identities"))
		store.DeleteExpired(time.Now())
		for _, h := range []Holder{Peer(peer), Invitation(id, "depot", time.Time{})} {
			all, err := store.Load(h)
			if err != nil || len(all) != 1 {
				t.Fatalf("%s has the identities %v, want one: %v", h.Site, all, err)
			}
			leaf, err := all[0].Leaf()
			if err != nil {
				t.Fatal(err)
			}
			stored.Want(t, "the device of "+h.Site, leaf.Subject, "CN=meter")
		}
	})
}
