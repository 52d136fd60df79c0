//go:build linux

package simulate

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// The manual lists the bounds that TestFault checks, for every kind of fault.
func TestManualHasTheBounds(t *testing.T) {
	page, err := os.ReadFile("../../docs/development/benchmarks.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range kinds {
		quic, tls := bounds[k.name][0], bounds[k.name][1]
		cells := fmt.Sprintf("| %g / %g s | %d / %d |", quic.wait.Seconds(), tls.wait.Seconds(), quic.epochs-1, tls.epochs-1)
		_, row, _ := strings.Cut(string(page), "`"+k.name+"`")
		row, _, _ = strings.Cut(row, "\n")
		if !strings.HasSuffix(row, cells) {
			t.Errorf("docs/development/benchmarks.md: the row for %s must end in %s", k.name, cells)
		}
	}
}
