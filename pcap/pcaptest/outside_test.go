package pcaptest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A skipRecorder notes a skip instead of ending the test.
type skipRecorder struct {
	testing.TB
	skipped bool
}

func (r *skipRecorder) Skipf(string, ...any) { r.skipped = true }

// A missing capture causes a skip, and an unknown one is ignored.
func TestChangedFolder(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CAPTURES", dir)
	known := Names(t, "mqtt-*")
	for _, name := range []string{known[0], "mqtt-added.pcap"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	r := &skipRecorder{TB: t}
	if got, want := Present(r, "mqtt-*"), []string{Outside(r, known[0])}; !slices.Equal(got, want) || r.skipped {
		t.Errorf("got %q and skipped=%v, want %q", got, r.skipped, want)
	}
	Outside(r, known[1])
	if !r.skipped {
		t.Error("a missing capture did not skip the test")
	}
}
