package e2e

import (
	"fmt"
	"testing"
	"time"
)

// Two gateways take half of the processor time of two wireguard-go at most, for a fan-out to 100.
// Both run at once, since a shared machine's speed changes from one second to the next.
func TestProcessorTime(t *testing.T) {
	require(t)
	const bar, length = 0.5, 5 * time.Second
	judgeFine(t, func(a *attempt) {
		costs := measureTogether(t, []cell{
			{Workload: "fan-out-100", Rival: "sheaf", length: length},
			{Workload: "fan-out-100", Rival: "wireguard-go", length: length},
		})
		if len(costs) < 2 {
			t.Skip("not measured: see the subtests")
		}
		ours, theirs := costs[0].Processor, costs[1].Processor
		a.within(fmt.Sprintf("processor time, %.2f of wireguard-go's", ours/theirs),
			time.Duration(ours*float64(time.Second)), time.Duration(bar*theirs*float64(time.Second)))
	})
}
