package bridge

import (
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredRecordOpens(t *testing.T) {
	stored.Each(t, "bridge", func(t *testing.T, f stored.Files) {
		r, err := Read(f.Path("sheaf.bridge"))
		if err != nil {
			t.Fatal(err)
		}
		stored.WantWhole(t, f.Text("sheaf.bridge"), recordFile{version, r})
	})
}
