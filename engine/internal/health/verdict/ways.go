package verdict

import (
	"fmt"
	"strings"

	"sheaf/engine/status"
	"sheaf/internal/waycount"
)

// This file has the part of the savings that follows from the ways of a site's devices.

// Judge returns the verdicts. The ways explain a lost saving better than the bytes do, and show it sooner.
func (e Savings) Judge() []status.Verdict {
	if len(e.Ways) == 0 {
		return e.judgeBytes()
	}
	a := answers{question: status.QuestionSavings}
	var others []string
	for _, w := range e.Ways {
		// The question on connections beside the tunnel has the direct path.
		if waycount.HasLostSaving(e.Ways) && waycount.IsDetour(w) && w.Way != status.WayDirect && len(a.list) < maxNamed {
			a.no(w.Cure, "%s", describeWay(w))
			continue
		}
		if waycount.IsDetour(w) && w.Way != status.WayDirect {
			others = append(others, fmt.Sprintf("%s (%s)", describeWay(w), w.Cure))
			continue
		}
		others = append(others, describeWay(w))
	}
	if len(a.list) == 0 {
		a.list = e.judgeBytes()
	}
	if len(others) > 0 {
		a.list[len(a.list)-1].Text += "; " + strings.Join(others, "; ")
	}
	return a.list
}

func describeWay(w status.WayCount) string {
	verb := "are"
	if w.Devices == 1 {
		verb = "is"
	}
	text := fmt.Sprintf("%s %s %s", count(w.Devices, "device"), verb, waycount.Phrase(w.Way))
	if w.Why != "" {
		text += ", because " + w.Why
	}
	return text
}
