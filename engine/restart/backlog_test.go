package restart

import (
	"testing"

	"sheaf/engine/status"
)

func TestBacklogMustFitIntoTheMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		name         string
		limit, used  int64
		largestSaved int64
	}{
		{"half full", 2000, 1000, 275},
		{"full", 2000, 2000, 25},
		{"beyond its limit", 2000, 3000, 25},
	} {
		memory := status.Memory{Limit: c.limit, Used: c.used}
		if !fits(c.largestSaved, memory) || fits(c.largestSaved+1, memory) {
			t.Errorf("%s: want a backlog of %d bytes to be saved, and no larger one", c.name, c.largestSaved)
		}
	}
	if !fits(1<<40, status.Memory{}) {
		t.Error("a gateway without a limit does not save its backlog")
	}
}
