package thin

import (
	"slices"
	"time"
)

// minAwake is how long a peer's radio is assumed to stay awake after a frame from the peer has arrived.
const minAwake = time.Second

// countCrossings counts a datagram that is sent, and the answer that it asks for. Requests in quick succession count
// as one, because the next answer reveals a lost one, which the peer then repeats before the timeout.
//
// A request to a sleeping radio times out without being lost, and the answer does not say which copy has arrived.
// Such requests are left out whatever their fate, so that the others remain a fair sample.
func (e *End) countCrossings(s *sent) {
	asks := s.Flags&flagAsks != 0
	s.mayWake = asks && e.cfg.PeerMaySleep && s.at >= e.awakeUntil
	if s.mayWake {
		return
	}

	e.stats.Crossings++
	if !asks {
		return
	}

	rtt := e.rtt()
	if s.at+2*rtt >= e.timeoutAt {
		e.stats.Crossings++
	}
	e.timeoutAt = s.at + rtt + s.hold() + grace
}

// hasLostCrossing reports whether the repair that is due shows the loss of a datagram that countCrossings has counted.
func (e *End) hasLostCrossing(now time.Duration) bool {
	if e.unansweredAt() <= now {
		request := slices.IndexFunc(e.flight, func(s sent) bool { return s.Flags&flagAsks != 0 })
		return !e.flight[request].mayWake
	}

	// A peer whose request has timed out reports the answer as missing, even if the answer is still on its way.
	first := e.flight[0]
	crossedReport := now-first.at < e.rtt()
	return !first.mayWake && !crossedReport
}
