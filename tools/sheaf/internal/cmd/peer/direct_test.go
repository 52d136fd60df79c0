package peer

import (
	"regexp"
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

func TestListCountsDirectDevices(t *testing.T) {
	list := status.PeerList{States: map[string]int{"up": 3}, Matched: 3, Peers: []status.PeerSummary{
		{Name: "banned", Paths: &status.Paths{Direct: 3, DirectWhy: "a\x1bban"}}, {Name: "fine", Paths: new(status.Paths)}, {Name: "old"},
	}}
	var out strings.Builder
	writeList(&out, &list, advice.Shell{})
	want := regexp.MustCompile(`direct\n *banned .* 3\n *fine .* 0\n *old .* -\n(?s:.*)banned: 3 devices on the direct path: a[^\x1b]+ban\n$`)
	if !want.MatchString(out.String()) {
		t.Errorf("got:\n%s", &out)
	}
	out.Reset()
	list.Peers = list.Peers[1:]
	writeList(&out, &list, advice.Shell{})
	if strings.Contains(out.String(), "direct") {
		t.Errorf("without direct devices:\n%s", &out)
	}
}
