package health

import (
	"fmt"

	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/internal/base/advice"
)

// This file has the part of the savings that follows from the ways of a site's devices.

// Judge returns the verdicts. The ways explain a lost saving better than the bytes do, and show it sooner.
func (e Savings) Judge() []status.Verdict {
	if len(e.Ways) == 0 {
		return e.judgeBytes()
	}
	a := answers{question: status.QuestionSavings}
	var others []advice.Text
	for _, w := range e.Ways {
		cure := advice.FromStatus(w.Cure, w.Commands)
		// The question on connections beside the tunnel has the direct path.
		if waycount.HasLostSaving(e.Ways) && waycount.IsDetour(w) &&
			w.Way != status.WayDirect && len(a.list) < maxNamed {
			a.no(remedy{Text: cure}, "%s", describeWay(w))
			continue
		}
		if waycount.IsDetour(w) && w.Way != status.WayDirect {
			others = append(others, advice.Textf("%s (%s)", describeWay(w), cure))
			continue
		}
		others = append(others, advice.Plain(describeWay(w)))
	}
	if len(a.list) == 0 {
		a.list = e.judgeBytes()
	}
	if len(others) > 0 {
		v := &a.list[len(a.list)-1]
		rest := advice.Join(others, "; ")
		v.Text += "; " + rest.Words
		v.Commands = advice.ToStatus[status.Command](append(rest.Commands,
			advice.FromStatus(v.Fix, v.Commands).Commands...))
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
