//go:build linux

package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A difference is something that went worse in split mode than in every run over a plain link.
type difference struct {
	*event
	*trial
	plain  time.Duration // plain is the longest that an expectation took over the plain link.
	excess time.Duration // excess is how much longer it took in split mode. For a failure, it is never.
}

func (d *difference) String() string {
	a := d.attempt
	text := fmt.Sprintf("%v: at %v", d.subject, d.ended.Round(ms))
	switch {
	case d.category >= falseAccept:
	case d.took() == never:
		text = fmt.Sprintf("%v: never after %v, instead of within %v", d.subject, d.began.Round(ms), d.plain.Round(ms))
	default:
		text = fmt.Sprintf("%v: not until %v after %v, instead of %v", d.subject, d.took().Round(ms), d.began.Round(ms), d.plain.Round(ms))
	}
	text += fmt.Sprintf(" (attempt %d, from %v", a.serial, a.began.Round(ms))
	for _, p := range a.parties {
		if p.why != "" {
			text += fmt.Sprintf(", %s at the %v at %v", p.why, p.role, p.endedAt.Round(ms))
		}
	}
	return text + ")"
}

// compare returns the differences in the order of their times. Whatever was achieved in every plain
// run must be achieved in split mode, and no later. A failure must not happen in split mode alone.
func compare(split *trial, plain []*trial) (all []*difference) {
	for s, e := range split.failures {
		if !slices.ContainsFunc(plain, func(t *trial) bool { return t.failures[s] != nil }) {
			all = append(all, &difference{event: e, trial: split, excess: never})
		}
	}
	for _, e := range split.expectations {
		if longest, ok := reference(e, split, plain); ok && e.took() > longest {
			all = append(all, &difference{e, split, longest, e.took() - longest})
		}
	}
	all = slices.DeleteFunc(all, func(d *difference) bool { return d.size == 0 && !d.isEnd && d.visitHas((*attempt).isInterrupted) })
	slices.SortFunc(all, func(a, b *difference) int {
		return cmp.Or(cmp.Compare(a.began, b.began), cmp.Compare(a.subject.String(), b.subject.String()))
	})
	return all
}

// visitHas reports whether d concerns an attempt that matches, or the set-up of a session that has such
// an attempt.
func (d *difference) visitHas(match func(*attempt) bool) bool {
	if d.category == setUp {
		return slices.ContainsFunc(d.attempts, func(a *attempt) bool { return a.visit == d.attempt.visit && match(a) })
	}
	return d.category != corrupted && match(d.attempt)
}

// isInterrupted reports whether the link or the server failed in the middle of an attempt's set-up.
// What follows depends on the very packet that was hit, also over a plain link.
func (a *attempt) isInterrupted() bool {
	end := cmp.Or(a.welcomed, a.parties[clientRole].endedAt)
	hits := func(at time.Duration) bool { return a.began < at && at <= end }
	return a.server.Failure != "" && hits(a.server.At) || slices.ContainsFunc(a.past, func(f fault) bool { return hits(f.at) })
}

// reference returns the longest time that an expectation took in the plain runs. It reports false if one
// of those runs did not meet it, or if the servers were in a different state when it began in that run.
func reference(e *event, split *trial, plain []*trial) (longest time.Duration, ok bool) {
	if e.category == reset {
		return 0, true // A plain link has no gateway, so there is no run to compare this with.
	}
	for _, t := range plain {
		same := t.expectations[e.subject]
		if same == nil || same.ended == 0 || e.category == setUp && t.phase(same.began) != split.phase(e.began) {
			return 0, false
		}
		longest = max(longest, same.took())
	}
	return longest, true
}

// phase returns how many times the servers have failed or recovered by the given time.
func (t *trial) phase(at time.Duration) (n int) {
	for _, s := range t.stations {
		for _, edge := range []time.Duration{s.At, s.End} {
			if s.Failure != "" && edge <= at {
				n++
			}
		}
	}
	return n
}

// isPermitted reports whether the permissions together explain d. It counts in used each permission that
// is necessary for that.
func (d *difference) isPermitted(used map[string]int) bool {
	var total time.Duration
	grants := make([]time.Duration, len(permitted))
	for i, p := range permitted {
		grants[i] = p.grant(d)
		total += grants[i]
	}
	for i, p := range permitted {
		if total >= d.excess && total-grants[i] < d.excess {
			used[p.name]++
		}
	}
	return total >= d.excess
}
