package clientcert

import (
	"log/slog"
	"net/netip"
	"reflect"
	"testing"

	"sheaf/engine/config"
	"sheaf/internal/testbed/stored"
)

func TestStoredProofsOpen(t *testing.T) {
	stored.Each(t, "proofs", func(t *testing.T, f stored.Files) {
		const file = "sheaf.proofs/*.json"
		r, err := readRecord(f.Path(file))
		if err != nil {
			t.Fatal(err)
		}
		stored.WantWhole(t, f.Text(file), r)

		peer, _, err := config.InspectPeerFile("plant", []byte(f.Text("plant.toml")))
		if err != nil {
			t.Fatal(err)
		}
		store := NewProofStore(f.Path("sheaf.proofs"), slog.New(slog.DiscardHandler))
		site := store.Follow(nil, peer.Fingerprint)
		store.Sweep() // This deletes a file that belongs to no site.
		if chain := r.Chains[0]; !reflect.DeepEqual(site.Find(IDOf(chain)), chain) {
			t.Error("the site does not find the stored chain")
		}
		device := Client{Server: "broker.example.com:8883", Address: netip.MustParseAddr("10.99.0.2")}
		stored.Want(t, "whether the site expects the device", site.Expects(device), "true")
	})
}
