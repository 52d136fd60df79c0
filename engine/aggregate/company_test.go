package aggregate

import (
	"fmt"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
)

// message adds a singleton of a kind, in the flow that has h.
func (s timed) message(at time.Duration, h *habits, kind uint16) {
	s.data(at, one())
	s.foresee(h, kind)
}

// learn has a flow for each phase send once a second, and returns when the next second begins.
func (s timed) learn(phases ...time.Duration) (now time.Duration, flows []habits) {
	flows = make([]habits, len(phases))
	for ; now < 10*time.Second; now += time.Second {
		for i, phase := range phases {
			s.message(now+phase, &flows[i], 0)
			s.flushed(now + phase)
		}
	}
	return now, flows
}

func TestMessageWaitsOnlyForCompanyWithinTheWindow(t *testing.T) {
	s := defaults(t)
	now, f := s.learn(0, 3*ms, 5*ms, 7*ms, 12*ms+us)
	s.message(now, &f[0], 0)
	s.due(now+5*ms, FlushWindow)
	s.message(now+3*ms, &f[1], 0) // the next comes as the window ends
	s.due(now+5*ms, FlushWindow)
	s.message(now+4*ms, &f[2], 0) // early; its next comes soon, but too late for the first
	s.goes(now+4*ms, FlushAlone)
	s.message(now+7*ms, &f[3], 0)
	s.goes(now+7*ms, FlushAlone)
}

func TestCompanyComesAndGoes(t *testing.T) {
	s := defaults(t)
	now, f := s.learn(0)
	s.message(now, &f[0], 0)
	s.goes(now, FlushAlone)
	s.message(now+2*ms, &habits{}, 0) // a new flow, by the mean
	s.goes(now+3*ms, FlushAlone)
	now += time.Second
	s.message(now, &f[0], 0)
	s.goes(now+5*ms, FlushWindow) // in vain, once
	now += time.Second
	s.message(now, &f[0], 0)
	s.goes(now, FlushAlone)
}

func TestMeteredOrBusyLaneWaits(t *testing.T) {
	s := configured(t, Config{Metered: true})
	now, f := s.learn(0)
	s.message(now, &f[0], 0)
	s.due(now+5*ms, FlushWindow)

	for gap, busy := range map[time.Duration]bool{2499 * us: true, 2500 * us: false} {
		s = defaults(t)
		now, f = s.learn(0)
		for range 200 {
			s.message(now, &habits{}, 0)
			s.flushed(now)
			now += gap
		}
		if s.message(now, &f[0], 0); busy {
			s.due(now+5*ms, FlushWindow)
		} else {
			s.due(now, FlushAlone)
		}
	}
}

func TestUnexpectedBurstDoesNotGoOneByOne(t *testing.T) {
	s := defaults(t)
	now, f := s.learn(0, 100*ms, 200*ms)
	s.message(now, &f[0], 0)
	s.goes(now, FlushAlone)
	s.message(now+us, &f[1], 0)
	s.due(now+ms, FlushAlone)
	s.data(now+2*us, set(10)) // and a set is waited for, whatever its first flow has learned
	s.foresee(&f[2], 0)
	s.due(now+us+5*ms, FlushWindow)
}

// A device has some topics in turn, and another device follows the first of them.
func TestCompanyIsLearnedByKind(t *testing.T) {
	for _, tt := range []struct {
		similarity Similarity
		want       []time.Duration // by topic
	}{
		{ByAll, []time.Duration{5 * ms, 0, 0}},
		{ByAll, []time.Duration{ms, 5 * ms, ms, ms}}, // one too many: each goes by the one before
		{ByNothing, []time.Duration{0, 5 * ms, 0}},   // topics have no say
	} {
		m := newMerger(t, Config{Similarity: tt.similarity})
		var seq [2]uint32
		waits := func(now time.Duration, client, topic int) time.Duration {
			b := codectest.Publish(fmt.Sprint(client, "/", topic), "a", 0)
			add(t, m, now, segment{Client: client, Flags: 0x18, Seq: seq[client], Payload: b}.Packet())
			seq[client] += uint32(len(b))
			at, why, _ := m.Deadline()
			m.Flush(nil, now, why)
			return at - now
		}
		for i := range 20 {
			now, topic := time.Duration(i)*time.Second, i%len(tt.want)
			if got := waits(now, 0, topic); i > 10 && got != tt.want[topic] {
				t.Errorf("%v: topic %d waits %v", tt, topic, got)
			}
			if topic == 0 {
				waits(now+2*ms, 1, 0)
			}
		}
	}
}
