package estimate

import (
	"math"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/tunnel"
)

// This file takes a session's estimate to the gateway's next process.

// maxExcess is what the largest scale of a statement stays below.
const maxExcess = 1 << (-math.MinInt8 / scaleSteps)

// Save returns the tally's state.
func (t *Tally) Save(now time.Duration) carryover.Tally {
	return carryover.Tally{
		Settled: t.settled, Surplus: t.surplus, Own: t.own, Handshakes: t.handshakes,
		Mirror: t.mirror.save(now), Theirs: t.theirs.save(now),
		Opened: t.opened, LastScale: t.lastScale, Debt: t.debt, Credit: t.credit,
		LastTotals: [2]uint32{t.last[0].Total, t.last[1].Total},
	}
}

// RestoreTally undoes Save, and reports false if the state is damaged.
func RestoreTally(now time.Duration, saved *carryover.Tally) (t Tally, ok bool) {
	t = Tally{
		settled: saved.Settled, surplus: saved.Surplus, own: saved.Own, handshakes: saved.Handshakes,
		opened: saved.Opened, lastScale: saved.LastScale, debt: saved.Debt, credit: saved.Credit,
	}
	for d, total := range saved.LastTotals {
		t.last[d].Total = total
	}
	ok = t.mirror.restore(now, &saved.Mirror) && t.theirs.restore(now, &saved.Theirs)
	t.inherited = t.total()
	return t, ok && carryover.AreCounts(saved.Debt, saved.Credit)
}

func (r *remoteEstimate) save(now time.Duration) carryover.RemoteEstimate {
	return carryover.RemoteEstimate{
		Stated: r.stated, Guessed: r.guessed, Total: r.total, Handshake: r.handshake, Excess: r.excess,
		GuessedAt:    carryover.MomentOf(now, r.guessedAt),
		LongestPause: r.longestPause, PreviousPause: r.previousPause, LearntPause: r.learntPause,
	}
}

func (r *remoteEstimate) restore(now time.Duration, saved *carryover.RemoteEstimate) bool {
	*r = remoteEstimate{
		stated: saved.Stated, guessed: saved.Guessed, total: saved.Total, handshake: saved.Handshake, excess: saved.Excess,
		guessedAt:    saved.GuessedAt.Reading(now),
		longestPause: saved.LongestPause, previousPause: saved.PreviousPause, learntPause: saved.LearntPause,
	}
	isScale := func(excess float64) bool { return -1 < excess && excess < maxExcess }
	return isScale(r.excess[0]) && isScale(r.excess[1]) && carryover.AreDurations(r.longestPause, r.previousPause, r.learntPause)
}

// Save returns the state of a connection that has not been closed.
func (c *Conn) Save(now time.Duration) carryover.Meter {
	saved := carryover.Meter{Record: c.record}
	for d, h := range c.hosts {
		saved.Hosts[d] = carryover.MeteredHost{
			WroteAt: carryover.MomentOf(now, h.wroteAt), AnswerBy: carryover.MomentOf(now, h.answerBy),
			OwesAck: h.owesAck, IsInteractive: h.interactive,
		}
		for l, at := range h.beatAt {
			if at > h.wroteAt {
				saved.Hosts[d].BeatAt[l] = carryover.MomentOf(now, at)
			}
		}
	}
	return saved
}

// Resume is like Open for a connection whose handshake has been counted. It reports false if the state is damaged.
func (t *Tally) Resume(now time.Duration, client tunnel.Direction, ipv6 bool, saved *carryover.Meter) (c Conn, ok bool) {
	c = t.newConn(client, ipv6)
	c.record = saved.Record
	for d, s := range saved.Hosts {
		h := host{
			wroteAt: s.WroteAt.Reading(now), answerBy: s.AnswerBy.Reading(now), owesAck: s.OwesAck, interactive: s.IsInteractive,
		}
		for l, at := range s.BeatAt {
			h.beatAt[l] = h.wroteAt // Zero could be later than that.
			if at != 0 {
				h.beatAt[l] = at.Reading(now)
			}
		}
		c.hosts[d] = h
	}
	return c, 0 <= c.record && c.record <= tls12Record
}
