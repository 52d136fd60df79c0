package limit

import (
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/forge"
	"sheaf/engine/limit/tablesize"
	"sheaf/engine/wire"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

// The budget is enforced only for received frames, but a peer also fills the tables for sending
// by making hosts reply. The default budget has room for both under this attack.
func TestProvokedRepliesFitTheDefaultBudget(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	// This much is left for what a gateway counts in addition: read buffers, larger batches and
	// the flows of earlier epochs.
	const reserve = 9 << 20
	total := reserve
	for class := range tunnel.NumClasses {
		total += peakWithReplies(t, tablesize.Limits(0, class))
	}
	t.Logf("%.1f MiB", float64(total)/(1<<20))
	if total > tablesize.DefaultBudget {
		t.Errorf("%d bytes exceed the budget of %d", total, tablesize.DefaultBudget)
	}
}

// peakWithReplies returns the most memory that a lane holds while hosts answer an attack.
func peakWithReplies(t *testing.T, limits wire.Limits) (peak int) {
	peer := forge.Attacker(limits, nil)
	peer.Memory()
	peer.Echoes(int(limits.Templates))
	lane, err := aggregate.NewLane(aggregate.Config{Limits: limits, Registry: builtin.Registry(), Pool: new(aggregate.Pool)})
	if err != nil {
		t.Fatal(err)
	}
	for i, frame := range peer.Frames {
		now := time.Duration(i) * 10 * time.Millisecond
		packets, _, err := lane.Expander.Expand(frame)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range packets {
			reply := forge.Reply(p)
			if reply == nil {
				continue
			}
			if err := lane.Merger.Add(now, reply); err != nil {
				t.Fatal(err)
			}
			if _, why, _ := lane.Merger.Deadline(); why == aggregate.FlushFull {
				lane.Merger.Flush(nil, now, why)
			}
		}
		lane.Merger.Flush(nil, now, aggregate.FlushEnd)
		m := lane.Memory()
		peak = max(peak, m.Received+m.Sent)
	}
	return peak
}
