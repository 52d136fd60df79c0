package view

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/iprule"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/base/display"
)

// This file is the only place in which status and doctor parse a gateway's texts.
// The released JSON and API have these facts in no other form, and the running gateway may be of an earlier release,
// so the wording that is matched here must stay.

// PeerError formats an error as one line, without the prefix that repeats the peer's name.
func PeerError(peer, err string) string {
	return display.OneLine(strings.ReplaceAll(err, fmt.Sprintf("tunnel: peer %q: ", peer), ""))
}

// DeclinesRoute reports whether a site uses its hub's settings, apart from a route. The settings may be nil.
func DeclinesRoute(s *status.Settings) bool {
	return s != nil && s.State == status.SettingsCurrent && strings.HasPrefix(s.Why, "declines ")
}

// HasEarlierRule reports whether another program's policy rule keeps an adopted server out of the tunnel.
func HasEarlierRule(s *status.Steering) bool {
	return s.Problem && strings.Contains(s.Why, iprule.Earlier)
}

// IsQuotedIn reports whether a text contains the gateway's own words for the cause of a warning.
func (w Warning) IsQuotedIn(text string) bool {
	return w.Cause != "" && strings.Contains(text, w.Cause)
}

// DetourCommands returns the commands in the fix for a policy rule.
func DetourCommands(d netstack.Detour) []string { return strings.Split(d.Fix, " && ") }

// sentences yields the sentences of a piece of advice.
func sentences(text string) iter.Seq[string] { return strings.SplitAfterSeq(text, ". ") }

// faultCommands has the beginnings of the commands that a gateway quotes in its faults.
var faultCommands = []string{"sheaf doctor", "sheaf up --check", "sheaf identity list "}

// Fault returns a gateway's description of a fault, with the commands that it suggests.
func Fault(words string) advice.Text {
	t := advice.Text{Words: words}
	for quoted := range strings.SplitSeq(words, `"`) {
		if slices.ContainsFunc(faultCommands, func(line string) bool { return strings.HasPrefix(quoted, line) }) {
			t.Commands = append(t.Commands, advice.Here(quoted))
		}
	}
	return t
}

// FixWithWords returns the fix of a client or a bridge. Only the verdict that repeats it
// has its commands. s may be nil.
func FixWithWords(s *engine.Status, words string) advice.Text {
	for i := 0; s != nil && i < len(s.Peers); i++ {
		for _, v := range s.Peers[i].Verdicts {
			if v.Fix == words {
				return advice.FromStatus(words, v.Commands)
			}
		}
	}
	return advice.Plain(words)
}
