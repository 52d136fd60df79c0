package beat

import "time"

const (
	// maxSlack is how late a punctual host may beat. Paho's Go client checks its keepalive every 5 s.
	maxSlack = 5500 * time.Millisecond
	// timerJitter and 1/timerDrift of the interval are how much the pings of a timer may vary.
	timerJitter = 250 * time.Millisecond
	timerDrift  = 128
	// With each beat, the longest silence is forgotten by 1/memory.
	memory = 16
	// A pace that covers the beats is only replaced by one that is so many times slower, because each hint costs bytes.
	slowerFactor = 4
)

// A source is one layer's beats of the host at this end.
type source struct {
	pace    pace
	heardAt time.Duration // heardAt is when the host last sent a message, or a beat or an answer of this layer.
	silence time.Duration // silence is the host's longest one since its last beat.
	longest time.Duration // longest is the recent maximum of that.

	// These describe the host's last beat. size is 0 before the first one.
	beatAt time.Duration
	gap    time.Duration // gap is the time between that beat and the one before.
	rest   time.Duration // rest is the time between that beat and the answer before it.
	size   int
	load   int64 // load is what the link's Load had counted by then.
	// recent is what the Load has counted between the host's recent beats.
	recent usage
	// isResumed is set from a restart until the host's next beat. The time of its last one is unknown then.
	isResumed bool

	answeredAt time.Duration // answeredAt is when the host last got an answer.
	trail      trail

	hasSent bool   // hasSent is set if the host has sent a message since that beat.
	crossed ledger // crossed has the host's pings that await the other host's answer.
}

func newSource(now time.Duration) source { return source{heardAt: now, beatAt: now, answeredAt: now} }

// hear records that the host has sent something, and returns for how long it had not.
func (s *source) hear(now time.Duration) (quiet time.Duration) {
	quiet = now - s.heardAt
	s.heardAt = now
	s.silence = max(s.silence, quiet)
	return quiet
}

// isSignOfLife reports whether a beat that comes now means nothing else.
//
// The answer to a barrier confirms all messages before it. If no ping is unanswered and no message has followed the last
// one, the other host has confirmed them already. A barrier must also come from a timer, because a program that pings
// at other times wants to hear from the other host.
func (s *source) isSignOfLife(now time.Duration, d *dialect) bool {
	if s.crossed.hasHosts() {
		return false
	}
	return !d.isBarrier || (!s.hasSent && s.isPunctual(now))
}

// isPunctual reports whether a ping that comes now is that of a timer. Many hosts restart their timer at each answer.
// Their gaps shrink by a round trip once the answers are local, but their rests stay the same.
func (s *source) isPunctual(now time.Duration) bool {
	gap, rest := now-s.beatAt, now-s.answeredAt
	return min((gap-s.gap).Abs(), (rest-s.rest).Abs()) <= timerJitter+gap/timerDrift
}

func (s *source) knowsLastBeat() bool { return s.size > 0 && !s.isResumed }

// usageUntil returns the recent usage, with what the link's Load has counted since the host's last beat.
func (s *source) usageUntil(now time.Duration, load *Load) usage {
	if !s.knowsLastBeat() {
		return usage{}
	}
	return s.recent.extend(load.sent.cost-s.load, now-s.beatAt)
}

// isWorthIt reports whether the recent beats of all hosts have cost clearly more than the heartbeat would.
func (s *source) isWorthIt(now time.Duration, load *Load, heartbeat time.Duration) bool {
	margin := startMargin
	if s.pace != 0 {
		margin = keepMargin
	}
	return s.knowsLastBeat() && heartbeat > 0 && s.usageUntil(now, load).pays(heartbeat, margin)
}

// record notes a beat, and returns the longest silence since the previous one.
func (s *source) record(now time.Duration, size int, load *Load) (silence time.Duration) {
	s.recent = s.usageUntil(now, load)
	silence = s.silence
	s.silence = 0
	s.longest = max(silence, s.longest-s.longest/memory)
	s.gap = now - s.beatAt
	s.rest = now - s.answeredAt
	s.beatAt = now
	s.size = size
	s.load = load.sent.cost
	s.hasSent = false
	s.isResumed = false
	return silence
}

// covers reports whether the pace makes a beat after that silence needless. If not, the beat must carry the new pace.
func (s *source) covers(silence time.Duration) bool {
	isCovered := s.pace != 0 && s.pace.duration() <= silence-silence/8
	fit := paceFor(silence)
	if fit != 0 && (!isCovered || fit.duration() >= slowerFactor*s.pace.duration()) {
		s.pace = fit
	}
	return isCovered
}

// overdueAt returns when the pace must be withdrawn, or Never.
func (s *source) overdueAt(d *dialect) time.Duration {
	if s.pace == 0 {
		return Never
	}
	limit := s.longest + min(s.longest/2+timerJitter, maxSlack)
	// A host that only checks at each interval whether it has been silent skips a heartbeat after a message.
	// Three paces cover two intervals. But they exceed two long ones by much, and would hide a frozen host for longer.
	if !d.hasPings() {
		withSkip := min(3*s.pace.duration()+timerJitter, limit+s.longest)
		limit = max(limit, withSkip)
	}
	return s.heardAt + limit
}
