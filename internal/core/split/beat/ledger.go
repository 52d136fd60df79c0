package beat

import "slices"

// maxRuns bounds the runs of a host's pings in a ledger. Only the payloads of WebSocket's pings can make more than one.
// The run of the gateway's own pings is extra, so the far gateway's ledger never overflows before the near one's.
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
	limit := maxRuns
	if l.hasOwn() {
		limit++
	}

	switch n := len(l.runs); {
	case n > 0 && l.runs[n-1].token == token && l.runs[n-1].isOwn == isOwn:
		l.runs[n-1].count++
	case n >= limit:
		l.hasOverflowed = true
	default:
		l.runs = append(l.runs, run{token: token, isOwn: isOwn, count: 1})
	}
}

// settle removes the first ping that an answer fits, and all earlier ones. It reports whether that ping was the gateway's.
func (l *ledger) settle(token string) (isOwn bool) {
	i := slices.IndexFunc(l.runs, func(r run) bool { return r.token == token })
	if i < 0 {
		return false
	}

	r := &l.runs[i]
	isOwn = r.isOwn
	r.count--
	if r.count == 0 {
		i++
	}
	l.runs = slices.Delete(l.runs, 0, i)
	return isOwn
}

// hasOwn reports whether a gateway's ping is unanswered. A gateway adds its pings only before those of a host.
func (l *ledger) hasOwn() bool { return len(l.runs) > 0 && l.runs[0].isOwn }

// hasHosts reports whether a host's ping may be unanswered.
func (l *ledger) hasHosts() bool {
	return l.hasOverflowed || (len(l.runs) > 0 && !l.runs[len(l.runs)-1].isOwn)
}
