package view

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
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
		if got := (advice.Shell{Config: "a"}).Text(statustext.Fix(v)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLocalCommandsNameTheConfiguration(t *testing.T) {
	reconnect := &[]status.Command{{Line: "sheaf set --reconnect"}}
	s := &engine.Status{
		Draining:   true,
		Faults:     []string{`2 routes are affected, and "sheaf doctor" prints the rules`},
		PeerFaults: []string{`and 3 more, which "sheaf up --check" lists`},
		Commands:   &[]status.Command{{Line: "sheaf doctor"}, {Line: "sheaf up --check"}},
		Upstreams: []status.Upstream{{
			Failing: true, LastError: `no identity; see "sheaf identity list plant"`, Commands: &[]status.Command{{Line: "sheaf identity list plant"}},
		}},
		Peers: []status.Peer{{
			Name: "plant", Up: true,
			Ways:     []status.WayCount{{Way: status.WayDirect, Devices: 1, Cure: `run "sheaf set --reconnect"`, Commands: reconnect}},
			Verdicts: []status.Verdict{{Answer: status.AnswerNo, Fix: `run "sheaf set --reconnect", or`, Commands: reconnect, Command: "sudo sheaf reload"}},
		}},
	}
	var out strings.Builder
	v := &Options{Top: 9, Shell: advice.Shell{Config: "f"}}
	writeWays(&out, s.Peers, v.Shell)
	writeWarnings(&out, s, s.Peers, v)
	if got := out.String(); strings.Count(got, "sheaf ") != 8 || strings.Count(got, " -c f") != 8 {
		t.Errorf("want 8 commands, each with -c f, in:\n%s", got)
	}
}
