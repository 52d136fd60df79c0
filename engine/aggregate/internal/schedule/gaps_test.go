package schedule

import (
	"testing"
	"time"
)

// message adds a message without copies to the flow whose history is h.
func (s timed) message(at time.Duration, h *gapHistory, kind uint16) {
	s.data(at, one())
	s.predict(h, kind)
}

// learn makes one flow per phase send once a second, and returns the start of the next second.
func (s timed) learn(phases ...time.Duration) (now time.Duration, flows []gapHistory) {
	flows = make([]gapHistory, len(phases))
	for ; now < 10*time.Second; now += time.Second {
		for i, phase := range phases {
			s.message(now+phase, &flows[i], 0)
			s.flushed(now + phase)
		}
	}
	return now, flows
}

func TestMessageWaitsOnlyForAnotherWithinTheWindow(t *testing.T) {
	s := defaults(t)
	now, f := s.learn(0, 3*ms, 5*ms, 7*ms, 12*ms+us)
	s.message(now, &f[0], 0)
	s.due(now+5*ms, ReasonWindow)
	s.message(now+3*ms, &f[1], 0) // the next comes as the window ends
	s.due(now+5*ms, ReasonWindow)
	s.message(now+4*ms, &f[2], 0) // This one is early, and its successor would miss the first one's window.
	s.goes(now+4*ms, ReasonAlone)
	s.message(now+7*ms, &f[3], 0)
	s.goes(now+7*ms, ReasonAlone)
}

func TestPredictionFollowsTheTraffic(t *testing.T) {
	s := defaults(t)
	now, f := s.learn(0)
	s.message(now, &f[0], 0)
	s.goes(now, ReasonAlone)
	s.message(now+2*ms, &gapHistory{}, 0) // A new flow is predicted by the mean gap.
	s.goes(now+3*ms, ReasonAlone)
	now += time.Second
	s.message(now, &f[0], 0)
	s.goes(now+5*ms, ReasonWindow) // It waits in vain only once.
	now += time.Second
	s.message(now, &f[0], 0)
	s.goes(now, ReasonAlone)
}

func TestMeteredOrBusyLaneWaits(t *testing.T) {
	s := configured(t, Config{Metered: true})
	now, f := s.learn(0)
	s.message(now, &f[0], 0)
	s.due(now+5*ms, ReasonWindow)

	for gap, busy := range map[time.Duration]bool{2499 * us: true, 2500 * us: false} {
		s = defaults(t)
		now, f = s.learn(0)
		for range 200 {
			s.message(now, &gapHistory{}, 0)
			s.flushed(now)
			now += gap
		}
		s.message(now, &f[0], 0)
		if busy {
			s.due(now+5*ms, ReasonWindow)
		} else {
			s.due(now, ReasonAlone)
		}
	}
}

func TestUnexpectedBurstDoesNotGoOneByOne(t *testing.T) {
	s := defaults(t)
	now, f := s.learn(0, 100*ms, 200*ms)
	s.message(now, &f[0], 0)
	s.goes(now, ReasonAlone)
	s.message(now+us, &f[1], 0)
	s.due(now+ms, ReasonAlone)
	s.data(now+2*us, set(10)) // A known set is awaited despite the flow's history.
	s.predict(&f[2], 0)
	s.due(now+us+5*ms, ReasonWindow)
}

func TestEachTopicHasItsOwnGap(t *testing.T) {
	var g gapPredictor
	var h gapHistory
	now := time.Second
	for round := range 2 {
		for topic, want := range []time.Duration{ms, 20 * ms, 300 * ms} {
			gap, learned := g.observe(now, 5*ms, h[:], uint16(topic))
			if learned != (round == 1) || learned && gap != want {
				t.Errorf("round %d, topic %d: gap %v, learned %v", round, topic, gap, learned)
			}
			now += want
		}
	}
}
