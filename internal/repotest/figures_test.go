package repotest

import (
	"flag"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sheaf/internal/testbed/results"
)

var writeFigures = flag.Bool("figures", false, "copy the figures in docs/data into the tables that quote them")

// TestDocsFigures checks that the tables which quote a data file show its figures.
func TestDocsFigures(t *testing.T) {
	for _, path := range pages(t) {
		filled, err := results.Fill(path)
		if err == nil && *writeFigures {
			err = os.WriteFile(path, []byte(filled), 0o644)
		}
		if err != nil {
			t.Error(err)
		} else if diff := cmp.Diff(filled, read(t, path)); diff != "" {
			t.Errorf("%s is stale; run make figures (-data +page):\n%s", path, diff)
		}
	}
}
