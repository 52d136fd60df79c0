package adoptrelay

import (
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredAddressesOpen(t *testing.T) {
	stored.Each(t, "adopted", func(t *testing.T, f stored.Files) {
		table, err := openNameTable(f.Path("sheaf.adopted"), nil)
		if err != nil {
			t.Fatal(err)
		}
		addresses, err := table.Addresses("broker.example.com")
		stored.Want(t, "the broker's addresses and their error", []any{addresses, err}, "[[10.2.0.10] <nil>]")
	})
}
