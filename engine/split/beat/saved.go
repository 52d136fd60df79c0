package beat

import (
	"slices"
	"time"

	"sheaf/internal/base/carryover"
)

// This file takes a connection to the gateway's next process, and savedframer.go its position in the hosts' bytes.

// maxToken is the longest payload of a WebSocket ping (RFC 6455 section 5.5).
const maxToken = 125

// Save returns the connection's state.
func (c *Conn) Save(now time.Duration) *carryover.Beats {
	saved := &carryover.Beats{
		Sent: c.sent.save(), Received: c.received.save(), PeerFlags: c.peerFlags,
		HasPinged: c.hasPinged, SentPayloads: c.sentPayloads.save(), ReceivedPayloads: c.receivedPayloads.save(),
		LastShort:   c.watch.last.save(),
		LastShortAt: carryover.MomentOf(now, c.watch.lastAt), SuspectedAt: carryover.MomentOf(now, c.watch.since),
		Withheld: slices.Clone(c.withheld), Owed: slices.Clone(c.owed),
	}
	for l := range Layers {
		saved.Sources[l] = c.sources[l].save()
		saved.Echoes[l] = c.echoes[l].save()
	}
	return saved
}

// Restore undoes Save in a new Conn, and reports false if the state is damaged.
func (c *Conn) Restore(now time.Duration, saved *carryover.Beats) bool {
	c.peerFlags = saved.PeerFlags
	c.hasPinged = saved.HasPinged
	c.watch = heartbeatWatch{
		last: restoreShort(saved.LastShort), lastAt: saved.LastShortAt.Reading(now), since: saved.SuspectedAt.Reading(now),
	}
	c.withheld = slices.Clone(saved.Withheld)
	c.owed = slices.Clone(saved.Owed)

	for l := range Layers {
		lacksDialect := saved.Sources[l].Pace != 0 && saved.Sent.Cutters[l].Dialect == ""
		if lacksDialect || !c.sources[l].restore(&saved.Sources[l]) || !c.echoes[l].restore(now, &saved.Echoes[l]) {
			return false
		}
	}
	return c.sent.restore(&saved.Sent) && c.received.restore(&saved.Received) &&
		c.sentPayloads.restore(&saved.SentPayloads) && c.receivedPayloads.restore(&saved.ReceivedPayloads) &&
		max(len(c.withheld), len(c.owed)) <= maxControlFrame
}

func (s *source) save() carryover.BeatSource {
	return carryover.BeatSource{
		Pace: uint8(s.pace), Longest: s.longest, Size: s.size, HasSent: s.hasSent, Crossed: s.crossed.save(),
	}
}

// restore keeps the pace until the host's next beat. To withdraw it earlier would leave the other host without a beat for
// longer than the interval.
func (s *source) restore(saved *carryover.BeatSource) bool {
	s.pace = pace(saved.Pace)
	s.longest = saved.Longest
	s.size = saved.Size
	s.hasSent = saved.HasSent
	s.isResumed = true
	return s.pace <= maxPace && carryover.AreDurations(s.longest) && carryover.AreCounts(s.size) && s.crossed.restore(&saved.Crossed)
}

func (e *echo) save() carryover.BeatEcho {
	return carryover.BeatEcho{
		Pace: uint8(e.pace), Opcode: e.opcode, Supply: uint8(e.supply), Size: e.size, Token: []byte(e.token),
		Asked: e.asked.save(), IsStalled: e.isStalled,
		InARow: e.merging.inARow, IsAnswered: e.merging.isAnswered, WasRemoved: e.merging.wasRemoved, Delay: e.merging.delay,
		WasLate: e.slowness.wasLate, SlowPings: e.slowness.pingsLeft,
	}
}

// restore makes the next beat due at once, because the host's timeout has run on during the pause.
func (e *echo) restore(now time.Duration, saved *carryover.BeatEcho) bool {
	*e = echo{
		pace: pace(saved.Pace), opcode: saved.Opcode, supply: supply(saved.Supply), size: saved.Size, token: string(saved.Token),
		givenAt: now, askedAt: now, isStalled: saved.IsStalled,
		merging: merging{
			inARow: saved.InARow, isAnswered: saved.IsAnswered, wasRemoved: saved.WasRemoved, delay: saved.Delay,
		},
		slowness: slowness{wasLate: saved.WasLate, pingsLeft: saved.SlowPings},
	}
	e.isDue = e.dueAt() != Never
	if len(saved.Asked.Runs) > 0 {
		e.merging.waitsFrom = now
	}

	isInRange := e.pace <= maxPace && e.supply <= realForGood && len(e.token) <= maxToken && saved.SlowPings <= slowPings
	areNumbersValid := carryover.AreCounts(int64(e.size), saved.InARow) && carryover.AreDurations(saved.Delay)
	return isInRange && areNumbersValid && e.asked.restore(&saved.Asked)
}

func (l *ledger) save() carryover.PingLedger {
	saved := carryover.PingLedger{HasOverflowed: l.hasOverflowed}
	for _, r := range l.runs {
		saved.Runs = append(saved.Runs, carryover.PingRun{Token: []byte(r.token), IsOwn: r.isOwn, Count: r.count})
	}
	return saved
}

func (l *ledger) restore(saved *carryover.PingLedger) bool {
	l.hasOverflowed = saved.HasOverflowed
	for _, r := range saved.Runs {
		if r.Count == 0 || !carryover.AreCounts(r.Count) || len(r.Token) > maxToken {
			return false
		}
		l.runs = append(l.runs, run{token: string(r.Token), isOwn: r.IsOwn, count: r.Count})
	}
	return len(l.runs) <= maxRuns
}

func (w *payloadWatch) save() carryover.PingPayloads {
	return carryover.PingPayloads{
		Last: []byte(w.last), Meaning: uint8(w.meaning), HasLast: w.hasLast, HasChanged: w.hasChanged, HadPayload: w.hadPayload,
		HasStep: w.hasStep, Step: w.step, Scores: w.scores,
	}
}

func (w *payloadWatch) restore(saved *carryover.PingPayloads) bool {
	*w = payloadWatch{
		last: string(saved.Last), meaning: meaning(saved.Meaning),
		hasLast: saved.HasLast, hasChanged: saved.HasChanged, hadPayload: saved.HadPayload,
		hasStep: saved.HasStep, step: saved.Step, scores: saved.Scores,
	}
	return w.meaning <= meaningful && len(w.last) <= maxToken
}

func (m shortMessage) save() carryover.ShortMessage {
	return carryover.ShortMessage{Length: m.length, Checksum: m.checksum, IsOneByte: m.isOneByte}
}

func restoreShort(saved carryover.ShortMessage) shortMessage {
	return shortMessage{length: saved.Length, checksum: saved.Checksum, isOneByte: saved.IsOneByte}
}
