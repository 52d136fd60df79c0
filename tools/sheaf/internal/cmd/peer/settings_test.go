package peer

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

func TestListShowsSettings(t *testing.T) {
	peers := []status.PeerSummary{
		{Name: "a", State: "up", Settings: &status.Settings{State: status.SettingsCurrent, Local: []string{"routes", "window"}}},
		{Name: "b", State: "up", Settings: &status.Settings{State: status.SettingsFellBack, Why: "no\x1b[2J answer"}},
		{Name: "c", State: "up"},
	}
	show := func(search string, peers ...status.PeerSummary) string {
		var text strings.Builder
		writeList(&text, new((&status.PeerQuery{Search: search}).Apply(peers, time.Now())), advice.Shell{})
		return text.String()
	}
	all := show("", peers...)
	for _, want := range []string{"ratio  settings\n", "current (local: routes, window)\n", "settings: 1 current, 1 fell-back\n", "  b: no"} {
		if !strings.Contains(all, want) || strings.Contains(all, "\x1b") {
			t.Errorf("want %q, and no escape, in:\n%s", want, all)
		}
	}
	if found := show("Fell-Back", peers...); !strings.Contains(found, "1 matching") || strings.Contains(found, "local:") {
		t.Errorf("the search finds:\n%s", found)
	}
	if none := show("", peers[2]); strings.Contains(none, "settings") {
		t.Errorf("a hub without settings lists:\n%s", none)
	}
}
