//go:build !slim

package firsthop

import (
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredLeasesOpen(t *testing.T) {
	stored.Each(t, "guests", func(t *testing.T, f stored.Files) {
		bindings, err := (&leaseFile{path: f.Path("*.guests")}).read()
		if err != nil {
			t.Fatal(err)
		}
		stored.WantWhole(t, f.Text("*.guests"), storedBindings{leaseFileVersion, bindings})
		stored.Want(t, "the guest's addresses", []any{bindings["nic"].Lease, bindings["nic"].Claims}, "[10.7.0.77 [fd07::77]]")
	})
}
