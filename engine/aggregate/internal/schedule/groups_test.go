package schedule

import "testing"

func TestDataWaitsAWindow(t *testing.T) {
	s := defaults(t)
	s.data(10*ms, one())
	s.due(15*ms, ReasonWindow)
	s.data(13*ms, one()) // the first counts
	s.due(15*ms, ReasonWindow)
}

func TestDataThatNothingIsLikeWaitsAWindow(t *testing.T) {
	s := defaults(t)
	acks := &Group{expected: 2} // These could be ACKs of busy flows, or verbatim packets.
	now := 10 * ms
	for range 10 {
		for range 5 {
			s.data(now, acks) // neither a burst nor a set
			s.due(now+5*ms, ReasonWindow)
		}
		s.flushed(now + 5*ms)
		now += 100 * ms
		s.data(now, &Group{}) // nor a singleton
		s.goes(now+5*ms, ReasonWindow)
		now += 100 * ms
	}
}

func TestAckRidesWithData(t *testing.T) {
	s := defaults(t)
	s.ack(10*ms, &Group{})
	s.data(12*ms, one())
	s.due(17*ms, ReasonWindow)
	s = defaults(t)
	s.ack(10*ms, &Group{})
	s.data(31*ms, one()) // whose window ends later
	s.due(35*ms, ReasonAck)
}

func TestWindowBoundsAll(t *testing.T) {
	s := defaults(t)
	known, burst := set(10), one()
	for at := 10 * ms; at < 14*ms; at += 250 * us {
		s.data(at, burst)
	}
	s.due(14750*us, ReasonQuiet)
	s.data(14*ms, burst)
	s.due(15*ms, ReasonWindow) // which is when quiet ends, too
	s.data(14500*us, burst)
	s.copies(9, 14500*us, known)
	s.ack(14500*us, &Group{})
	s.due(15*ms, ReasonWindow)
}

func TestBurstEndsWithQuiet(t *testing.T) {
	s := defaults(t)
	message := one()
	s.data(10*ms, message)
	s.due(15*ms, ReasonWindow) // no burst yet
	s.data(10*ms, message)
	s.due(11*ms, ReasonQuiet)
	s.data(10900*us, message)
	s.due(11900*us, ReasonQuiet)
	s.data(11*ms, one()) // nothing waits for a singleton
	s.due(12*ms, ReasonQuiet)
	other := one()
	s.copies(2, 11500*us, other)
	s.due(12500*us, ReasonQuiet)
}

func TestBurstBesideASetWaitsForTheSet(t *testing.T) {
	s := defaults(t)
	s.copies(2, 10*ms, one())
	message := set(10)
	s.data(10*ms, message)
	s.due(15*ms, ReasonWindow)
	s.copies(9, 10*ms, message) // nor is a burst complete
	s.due(15*ms, ReasonWindow)
}

func TestBurstBeginsWithItsSecondSegmentIfThatIsData(t *testing.T) {
	s := defaults(t)
	g := one()
	s.ack(10*ms, g)
	s.data(11*ms, g)
	s.due(12*ms, ReasonQuiet)
	s = defaults(t)
	g = one()
	s.data(10*ms, g)
	s.ack(10*ms, g)
	s.data(10*ms, g)
	s.due(15*ms, ReasonWindow)
}

func TestCompleteSetWaitsForNobody(t *testing.T) {
	for _, n := range []int{3, 4, 100} {
		s := defaults(t)
		message := set(n)
		s.copies(n-1, 10*ms, message)
		if _, why, _ := s.Deadline(); why == ReasonComplete {
			t.Errorf("%d of %d are complete", n-1, n)
		}
		s.data(11*ms, message)
		s.due(11*ms, ReasonComplete)
		s.data(12*ms, message) // more than there were
		s.due(12*ms, ReasonComplete)
	}
}

func TestAllSetsAreWaitedFor(t *testing.T) {
	s := defaults(t)
	a, b := set(3), set(4)
	s.copies(3, 10*ms, a)
	s.copies(1, 10*ms, b)
	s.due(15*ms, ReasonWindow)
	s.data(10*ms, b) // all of one is more than half of it
	s.due(12*ms, ReasonQuiet)
	s.copies(2, 11*ms, b)
	s.due(11*ms, ReasonComplete)
}

func TestMembersThatOnlyAcknowledgeCountForTheSet(t *testing.T) {
	s := defaults(t)
	g := set(3)
	s.data(10*ms, g)
	s.ack(10*ms, g)
	s.data(10*ms, g)
	s.due(10*ms, ReasonComplete)
}

func TestSmallSetIsNotWaitedFor(t *testing.T) {
	for expected := 1; expected < 3; expected++ {
		s := defaults(t)
		g := set(expected)
		s.data(10*ms, g)
		s.due(15*ms, ReasonWindow)
		for range 2 { // It is never complete, so it ends like a fan-out to unknown receivers.
			s.data(10*ms, g)
			s.due(11*ms, ReasonQuiet)
		}
		s = defaults(t)
		g = &Group{expected: expected}
		for range 3 {
			s.ack(10*ms, g)
			s.due(35*ms, ReasonAck)
		}
	}
}

func TestHalfOfAKnownSetWaitsTwiceQuiet(t *testing.T) {
	for _, tt := range []struct{ expected, half int }{{3, 2}, {4, 2}, {7, 4}, {10, 5}, {101, 51}} {
		s := defaults(t)
		message := set(tt.expected)
		for n := 1; n < tt.half; n++ {
			s.data(10*ms, message)
			s.due(15*ms, ReasonWindow)
		}
		s.data(10*ms, message)
		s.due(12*ms, ReasonQuiet)
		s.data(11*ms, one()) // whatever comes
		s.due(13*ms, ReasonQuiet)
	}
}

func TestHalfOfOneSetBesideLessOfAnotherWaitsAWindow(t *testing.T) {
	s := defaults(t)
	a, b := set(10), set(10)
	s.copies(5, 10*ms, a)
	s.copies(4, 10*ms, b)
	s.due(15*ms, ReasonWindow)
	s.data(10*ms, b)
	s.due(12*ms, ReasonQuiet)
}

func TestAcknowledgementsOfAKnownSetWaitForNobody(t *testing.T) {
	s := defaults(t)
	acks := &Group{expected: 3}
	s.ack(10*ms, acks)
	s.ack(11*ms, acks)
	s.due(13*ms, ReasonQuiet) // half
	s.ack(12*ms, acks)
	s.due(12*ms, ReasonComplete)
	s.ack(13*ms, &Group{}) // An unrelated acknowledgement does not extend the wait.
	s.due(13*ms, ReasonComplete)
	s.data(13*ms, one()) // nothing waits for a singleton
	s.due(13*ms, ReasonComplete)
}

func TestAcknowledgementsOfHalfASetWaitTwiceQuiet(t *testing.T) {
	s := defaults(t)
	acks := &Group{expected: 10}
	for range 4 {
		s.ack(10*ms, acks)
		s.due(35*ms, ReasonAck)
	}
	s.ack(11*ms, acks)
	s.due(13*ms, ReasonQuiet)
	s.ack(12*ms, acks)
	s.due(14*ms, ReasonQuiet)
	s.ack(13*ms, &Group{}) // of no set
	s.due(15*ms, ReasonQuiet)
	// at most as long as an acknowledgement may wait
	s.ack(34*ms, acks)
	s.due(35*ms, ReasonAck)
}

func TestAcknowledgementsOfASetWaitForData(t *testing.T) {
	for _, n := range []int{5, 10} {
		s := defaults(t)
		acks, message := &Group{expected: 10}, set(4)
		for range n {
			s.ack(10*ms, acks)
		}
		s.data(10*ms, message)
		s.due(15*ms, ReasonWindow)
		s.copies(3, 11*ms, message)
		s.due(11*ms, ReasonComplete)
	}
}

func TestSingletonGoesWithACompleteSet(t *testing.T) {
	s := defaults(t)
	message := set(3)
	s.copies(2, 10*ms, message)
	s.data(10*ms, one())
	s.due(12*ms, ReasonQuiet)
	s.data(11*ms, message)
	s.due(11*ms, ReasonComplete)
}

func TestZeroTimesWaitForNothing(t *testing.T) {
	for why, come := range map[Reason]func(s timed){
		ReasonWindow: func(s timed) { s.data(10*ms, one()) },
		ReasonAck:    func(s timed) { s.ack(10*ms, &Group{}) },
		ReasonUrgent: func(s timed) { s.urgent(10 * ms) },
	} {
		s := timed{New(Config{}), t}
		for range 3 {
			come(s)
			s.goes(10*ms, why)
		}
	}
}
