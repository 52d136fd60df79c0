package view

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
)

func TestSiteShowsTheRemedyForAClient(t *testing.T) {
	for why, want := range map[string]bool{waycount.LoginRefused + " (at 10.1.0.3)": true, "the tunnel was down": false} {
		var out strings.Builder
		writeSteering(&out, &engine.Status{Steering: []status.Steering{{Direct: 1, DirectWhy: why}}})
		got := strings.Join(strings.Fields(out.String()), " ")
		if !strings.Contains(got, why) || strings.Contains(got, "to fix: correct the client's password") != want {
			t.Errorf("got %q", got)
		}
	}
}
