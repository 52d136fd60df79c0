package replay

import (
	"fmt"

	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/forecast"
)

// A partialMonth is the forecast from a capture that lacks much of a site's usual traffic. It supports no verdict,
// but can still be compared with a budget.
type partialMonth struct {
	fleet *forecast.Fleet
	// truncated is the original size of the packets that were cut short. The fleet leaves them out.
	truncated     uint64
	cause, remedy string
}

// partialMonthOf returns nil if a capture supports a verdict.
func partialMonthOf(capture *forecast.Capture, fleet *forecast.Fleet) *partialMonth {
	coverage := capture.Coverage()
	total := coverage.Whole + coverage.Truncated
	switch {
	case coverage.Truncated > total/10:
		return &partialMonth{
			fleet:     fleet,
			truncated: coverage.Truncated,
			cause: fmt.Sprintf("the packets that were cut short hold %s of the %s that would cross the link",
				display.Size(float64(coverage.Truncated)), display.Size(float64(total))),
			remedy: "capture again with tcpdump -s 0",
		}
	case capture.IsUnanswered():
		return &partialMonth{
			fleet:  fleet,
			cause:  "no connection was answered by a broker",
			remedy: "capture both directions while the clients can reach their broker",
		}
	}
	return nil
}
