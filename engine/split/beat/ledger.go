package beat

import "slices"

// maxRuns bounds the runs of pings in a ledger. Only WebSocket's pings can make more than two.
const maxRuns = 16

// A ledger lists unanswered pings in order. The zero value is empty.
type ledger struct {
	runs []run
	// hasOverflowed is set for good once a ping has not fitted. The ledger then never counts as empty, because an answer
	// could be taken for that of the wrong ping.
	hasOverflowed bool
}

// A run is a sequence of equal pings.
type run struct {
	token string
	isOwn bool // isOwn is set if the gateway has inserted the pings.
	count int64
}

func (l *ledger) add(token string, isOwn bool) {
	switch n := len(l.runs); {
	case n > 0 && l.runs[n-1].token == token && l.runs[n-1].isOwn == isOwn:
		l.runs[n-1].count++
	case n >= maxRuns:
		l.hasOverflowed = true
	default:
		l.runs = append(l.runs, run{token: token, isOwn: isOwn, count: 1})
	}
}

// addAhead adds a host's ping ahead of up to n of the gateway's own, if those are the latest pings and have its token.
func (l *ledger) addAhead(token string, n int64) {
	last := len(l.runs) - 1
	if last < 0 || !l.runs[last].isOwn || l.runs[last].token != token || n == 0 || len(l.runs)+2 > maxRuns {
		l.add(token, false)
		return
	}

	n = min(n, l.runs[last].count)
	l.runs[last].count -= n
	if l.runs[last].count == 0 {
		l.runs = l.runs[:last]
	}
	l.add(token, false)
	l.runs = append(l.runs, run{token: token, isOwn: true, count: n})
}

// settle removes the first ping that an answer fits, and all earlier ones. It reports whether that ping was the gateway's,
// and whether there was one.
func (l *ledger) settle(token string) (isOwn, fits bool) {
	i := slices.IndexFunc(l.runs, func(r run) bool { return r.token == token })
	if i < 0 {
		return false, false
	}

	r := &l.runs[i]
	isOwn = r.isOwn
	r.count--
	if r.count == 0 {
		i++
	}
	l.runs = slices.Delete(l.runs, 0, i)
	return isOwn, true
}

// count returns the number of pings.
func (l *ledger) count() (n int64) {
	for _, r := range l.runs {
		n += r.count
	}
	return n
}

// hasOwn reports whether a gateway's ping is unanswered.
func (l *ledger) hasOwn() bool {
	return slices.ContainsFunc(l.runs, func(r run) bool { return r.isOwn })
}

// hasHosts reports whether a host's ping may be unanswered.
func (l *ledger) hasHosts() bool {
	return l.hasOverflowed || slices.ContainsFunc(l.runs, func(r run) bool { return !r.isOwn })
}

// mayFollow reports whether a further ping fits in, and has the token of the latest ping that a host has left unanswered.
func (l *ledger) mayFollow(token string) bool {
	for _, r := range slices.Backward(l.runs) {
		if !r.isOwn {
			return r.token == token && len(l.runs) < maxRuns && !l.hasOverflowed
		}
	}
	return false
}
