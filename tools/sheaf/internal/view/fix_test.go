package view

import (
	"testing"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

func TestFixHasItsCommandOnce(t *testing.T) {
	const line = "sheaf reload"
	for want, v := range map[string]status.Verdict{
		"run this: sheaf reload -c a": {Fix: "run this", Command: line},
		`run "sheaf reload -c a" now`: {
			Fix: `run "sheaf reload" now`, Command: line, Commands: &[]status.Command{{Line: line}},
		},
	} {
		if got := (advice.Shell{Config: "a"}).Text(FixOf(v)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
