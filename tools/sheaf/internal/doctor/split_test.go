package doctor

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
)

func TestSplitIsCheckedForEveryConnectedPeer(t *testing.T) {
	table, absent := new(config.Split), status.Peer{Name: "absent"}
	up := func(s status.Split) status.Peer { return status.Peer{Name: "pump", Up: true, Split: &s} }
	for _, test := range []struct {
		table *config.Split
		peer  status.Peer
		want  string
	}{
		{table, up(status.Split{Active: true}), "ok split mode the gateway applies"},
		{table, status.Peer{Up: true}, "warn split mode the gateway does not apply"},
		{nil, up(status.Split{Off: true}), ""},
		{nil, status.Peer{Up: true}, ""},
	} {
		var out strings.Builder
		d := &doctor{cfg: &engine.Config{Split: test.table}, out: &out, running: &engine.Status{Peers: []status.Peer{absent, test.peer}}}
		d.checkSplit()
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasPrefix(got, test.want) || test.want == "" && got != "" {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
