//go:build linux

package simulate

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// The page of guarantees has the bounds that TestFault holds, of every kind.
func TestGuaranteesHaveTheBounds(t *testing.T) {
	page, err := os.ReadFile("../../docs/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range kinds {
		quic, tls := bounds[k.name][0], bounds[k.name][1]
		for _, figures := range []string{
			fmt.Sprintf("%g / %g s", quic.wait.Seconds(), tls.wait.Seconds()),
			fmt.Sprintf("%d / %d new epochs", quic.epochs-1, tls.epochs-1),
		} {
			if cell := fmt.Sprintf(" %s [TestFault/%s]", figures, k.name); !strings.Contains(string(page), cell) {
				t.Errorf("docs/guarantees.md does not say%s", cell)
			}
		}
	}
}
