// Package verdict judges the result that the tunnel to a peer achieves, whatever the cause of a bad one.
// Doctor, status and the page only display its verdicts.
//
// Each question has its own file and its own type of evidence. The evidence is recent or current, and
// never a total since start-up, so that a warning ends after the repair.
//
// The package has no goroutine, clock or I/O.
package verdict

import (
	"fmt"
	"net/netip"
	"time"

	"sheaf/engine/status"
)

// answers collects the verdicts on one question.
type answers struct {
	question status.Question
	list     []status.Verdict
}

// no adds a problem.
func (a *answers) no(fix, format string, args ...any) {
	a.list = append(a.list, status.Verdict{Question: a.question, Answer: status.AnswerNo, Text: fmt.Sprintf(format, args...), Fix: fix})
}

// otherwise returns the problems, or the given answer if there are none.
func (a *answers) otherwise(answer status.Answer, format string, args ...any) []status.Verdict {
	if len(a.list) > 0 {
		return a.list
	}
	return []status.Verdict{{Question: a.question, Answer: answer, Text: fmt.Sprintf(format, args...)}}
}

func count[N int | uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

func duration(d time.Duration) string {
	if d < 2*time.Minute {
		return fmt.Sprintf("%.0f s", max(d, 0).Seconds())
	}
	return fmt.Sprintf("%.0f min", d.Minutes())
}

// service formats a server, without the port if its protocol has none.
func service(server netip.AddrPort) string {
	if server.Port() == 0 {
		return server.Addr().String()
	}
	return server.String()
}
