package addrbook

import (
	"log/slog"
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredStateOpens(t *testing.T) {
	stored.Each(t, "state", func(t *testing.T, f stored.Files) {
		b := Open(f.Path("*.state"), slog.New(slog.DiscardHandler))
		stored.WantWhole(t, f.Text("*.state"), file{version, b.entries})
		stored.Want(t, "the site's address", b.Get("pump-1").Remote.Addr(), "192.0.2.3")
	})
}
