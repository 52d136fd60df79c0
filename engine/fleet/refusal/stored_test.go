package refusal

import (
	"log/slog"
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredSubnetsOpen(t *testing.T) {
	stored.Each(t, "subnets", func(t *testing.T, f stored.Files) {
		parsed, err := parseFile([]byte(f.Text("*.subnets")))
		if err != nil {
			t.Fatal(err)
		}
		stored.WantWhole(t, f.Text("*.subnets"), parsed)

		g, err := Open(f.Path("*.subnets"), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range parsed.Subnets {
			got := g.entry(want.Prefix)
			keepsTime := got.wasInUse == want.Until.IsZero() && (got.wasInUse || got.until.Equal(want.Until))
			if got.peer != want.Peer || got.mapRange != want.Map || !keepsTime {
				t.Errorf("the guard has %+v, want %+v", *got, want)
			}
		}
	})
}
