package verdict

import (
	"time"

	"sheaf/engine/internal/monitor"
	"sheaf/engine/status"
)

const (
	// minBytes is how much traffic a "yes" needs, and how much extra cost a "no" needs. The first
	// messages have nothing to be compared with, so a "no" also waits for minPeriod.
	minBytes, minPeriod = 10_000, time.Minute
	// tolerance is the extra cost that is no problem. It covers the tunnel's headers on incompressible
	// transfers, and the error of the estimate.
	tolerance = 0.1
)

// Savings is the evidence on whether the link carries less than it would without sheaf.
type Savings monitor.Period

// Judge returns the verdict. Keepalives alone never cause a "no", because an idle site has nothing to save.
func (e Savings) Judge() []status.Verdict {
	const carried = "in the last %s the link carried %.3g%% of the bytes that it would without sheaf"
	a := answers{question: status.QuestionSavings}
	plain, link := float64(e.Plain), float64(e.Link)
	extra := link - float64(e.Keepalives) - plain
	switch {
	case plain >= minBytes && link < plain:
		return a.otherwise(status.AnswerYes, carried, duration(e.Length), 100*link/plain)
	case plain >= minBytes && link <= (1+tolerance)*plain:
		return a.otherwise(status.AnswerUnknown, "too close to tell: "+carried, duration(e.Length), 100*link/plain)
	case plain > 0 && e.Busiest.IsValid() && e.Length >= minPeriod && extra >= max(minBytes, tolerance*plain):
		a.no(`see the advice of "sheaf status" and docs/lower-the-bill.md, or route that server outside the tunnel`,
			"the link costs more than without sheaf: %.0f kB instead of %.0f kB in the last %s; the server with the most packets is %s",
			link/1000, plain/1000, duration(e.Length), service(e.Busiest))
	}
	return a.otherwise(status.AnswerUnknown, "not enough traffic yet")
}
