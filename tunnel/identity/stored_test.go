package identity

import (
	"fmt"
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredKeysOpen(t *testing.T) {
	stored.Each(t, "key/*", func(t *testing.T, f stored.Files) {
		key, err := LoadKey(f.Path("key"))
		if err != nil {
			t.Fatal(err)
		}
		stored.Want(t, "the fingerprint", key.Fingerprint(), f.Text("fingerprint"))

		var previous []string
		if f.Has("previous") {
			previous = append(previous, f.Text("previous"))
		}
		stored.Want(t, "the previous keys", key.Previous(), fmt.Sprint(previous))
	})
}
