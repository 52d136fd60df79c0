package peer

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

func TestListShowsWhichPeersNeedAttention(t *testing.T) {
	list := new(status.PeerQuery).Apply([]status.PeerSummary{
		{Name: "fine", State: "up"},
		{Name: "refused", State: "up", Warning: "x", Problems: []status.Question{status.QuestionReachability}, IsFailing: true},
		{Name: "wasteful", State: "up", Warning: "x", Problems: []status.Question{status.QuestionSavings, status.QuestionBypass}},
	}, time.Time{})
	var out strings.Builder
	writeList(&out, &list, advice.Shell{})
	want := regexp.MustCompile(`problems\n *fine +up .* -\n *refused +failing .* reachability\n *wasteful +up .* savings, bypass\n\n.*3 up; 1 up but failing; 1 with a warning\n`)
	if !want.MatchString(out.String()) {
		t.Errorf("got:\n%s", &out)
	}
}
