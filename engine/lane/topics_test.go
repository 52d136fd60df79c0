package lane

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/limit"
	"sheaf/engine/status"
)

// Numbered topics and short connections fill a lane's tables. Their sums and the heavy topic must outlast each bound.
func TestAgedLaneKeepsItsBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := new(limit.ProcessBudget)
		wires := [][2]*wireEnd{wirePair(0, 1<<20), wirePair(0, 1<<20), wirePair(0, 1<<20)}
		b := newBenchWith(t, func(i int, l *Lane) {
			l.Hello.Ends = true
			if i == 0 {
				l.Budget = hub.NewBudget()
				l.Budget.Admit()
			}
		}, wires...)
		defer b.stop()
		l := b.ends[0]

		messages := 0
		publish := func(count int, body string) {
			for range count {
				payload := codectest.Publish(fmt.Sprint("rpc/", messages), body, 0)
				for i, end := range b.ends {
					s := codectest.Segment{Client: 1, Port: messages, Down: i == 0, Flags: 0x18, Payload: payload}
					end.Enqueue(b.clock(i), s.Packet())
				}
				messages++
			}
		}
		check := func(when string, rows int) {
			t.Helper()
			time.Sleep(time.Second)
			s := l.Snapshot(nil)
			if len(s.Sent.Messages) != rows {
				t.Errorf("%s: %d rows, want %d", when, len(s.Sent.Messages), rows)
			}
			isLowerBound := func(e status.Event) bool { return e.IsLowerBound }
			sent := slices.ContainsFunc(s.Status.Events, isLowerBound)
			received := slices.ContainsFunc(s.Status.ReceivedEvents, isLowerBound)
			if sent != (messages > maxSentTopics) || received != (messages > 1) {
				t.Errorf("%s: lower bounds among the sent topics: %t, among the received: %t", when, sent, received)
			}

			brief := l.BriefSnapshot(nil).Status
			if len(brief.Events) != 1 || brief.Events[0].Messages != uint64(messages) || brief.ReceivedEvents != nil {
				t.Errorf("%s: the brief snapshot has %+v and %+v", when, brief.Events, brief.ReceivedEvents)
			}
			for _, events := range [][]status.Event{s.Status.Events, s.Status.ReceivedEvents} {
				sum := 0
				for _, e := range events {
					sum += int(e.Messages)
				}
				hasHeavy := slices.ContainsFunc(events, func(e status.Event) bool { return e.Event == "rpc/0" })
				if sum != messages || !hasHeavy {
					t.Errorf("%s: %d of %d messages; the heavy topic is listed: %t", when, sum, messages, hasHeavy)
				}
			}
		}

		var heavy strings.Builder
		for i := range 200 {
			fmt.Fprint(&heavy, i*i*i%9973)
		}
		publish(1, heavy.String())
		check("with one topic", 1)
		publish(maxSentTopics-1, "1")
		check("at the bound", maxSentTopics)
		publish(1, "1")
		check("past the bound", maxSentTopics/2+1)
		l.Renew()
		check("in the next epoch", maxRetiredTopics+1)

		aged := hub.Status().Held
		hub.SetLimit(1 << 20)
		hub.Expire(0)
		check("after the tables were freed", minTopics+1)
		if held := hub.Status().Held; held > 100<<10 {
			t.Errorf("the lane still holds %d of %d bytes", held, aged)
		}
	})
}
