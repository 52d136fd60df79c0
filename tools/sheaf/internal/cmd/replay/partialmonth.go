package replay

import (
	"fmt"
	"time"

	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/base/display"
)

// A partialMonth is the forecast from a capture that lacks much of a site's usual traffic. It supports no verdict,
// but can still be compared with a budget.
type partialMonth struct {
	// fleet is nil if no site has a whole packet.
	fleet *forecast.Fleet
	// truncated is the most that the packets that were cut short would cost. The fleet leaves them out.
	truncated     uint64
	cause, remedy string
}

// partialMonthOf returns nil if a capture supports a verdict.
func partialMonthOf(capture *forecast.Capture, fleet *forecast.Fleet, length time.Duration) *partialMonth {
	coverage := capture.Coverage()
	total := coverage.Whole + coverage.Truncated
	switch {
	case coverage.Truncated > total/10:
		return &partialMonth{
			fleet:     fleet,
			truncated: coverage.TruncatedCost,
			cause: fmt.Sprintf("the packets that were cut short hold %s of the %s that would cross the link",
				display.Size(float64(coverage.Truncated)), display.Size(float64(total))),
			remedy: "capture again with tcpdump -s 0",
		}
	case capture.IsUnanswered():
		cause := "no connection was answered"
		if capture.HasConnection() {
			cause = "the link would mainly carry attempts to connect that were not answered"
		}
		return &partialMonth{
			fleet:  fleet,
			cause:  cause,
			remedy: "capture both directions while the clients can reach their broker",
		}
	case fleet != nil && !capture.ShowsRate(length):
		return &partialMonth{
			fleet:  fleet,
			cause:  "no device appears twice, so the capture does not show how often its traffic recurs",
			remedy: "capture for at least twice the interval of the devices' messages or keepalives",
		}
	}
	return nil
}
