package pathrace

import (
	"time"

	"sheaf/engine/status"
	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
)

// A loginRecord says whether the server turns an address away on the direct path. It serves only the status,
// because the ledger gives that path the benefit of the doubt.
type loginRecord struct {
	// refusal is the latest refusal that was beyond doubt, and refusedAt is its time.
	refusal   dialogue.Evidence
	refusedAt time.Duration
	// isRefusedInTunnel is set if the latest attempt through the tunnel was refused.
	isRefusedInTunnel bool
	// inARow counts the refusals on both paths, and the answers that resemble them.
	inARow int
	// failedDirectlyAt is when the latest of those occurred, or zero unless that was on the direct path.
	failedDirectlyAt time.Duration
	// mixedAt is when a login last followed a refusal on the direct path.
	// That suggests several programs at the address.
	mixedAt time.Duration
}

func (r *loginRecord) add(now time.Duration, taken path, seen dialogue.Evidence) {
	isRefused := seen.Sign == dialogue.SignRefused
	if isRefused {
		r.refusal = seen
		r.refusedAt = now
	}
	if taken != pathDirect {
		r.isRefusedInTunnel = isRefused
		r.failedDirectlyAt = 0
	}
	isSuspect := r.isRefusedInTunnel || isCurrent(now, r.refusedAt)
	hasFailed := isRefused || (isSuspect && seen.Resembles(r.refusal))
	switch {
	case hasFailed && taken == pathDirect:
		r.inARow++
		r.failedDirectlyAt = now
	case hasFailed:
		r.inARow++
	case r.failedDirectlyAt != 0:
		*r = loginRecord{mixedAt: now}
	default:
		*r = loginRecord{mixedAt: r.mixedAt}
	}
}

// isTurnedAway reports whether the latest attempt has failed on the direct path, and no program at the address gets in.
func (r *loginRecord) isTurnedAway() bool {
	return r.failedDirectlyAt != 0 && r.inARow > ways.Site.Limit && !isCurrent(r.failedDirectlyAt, r.mixedAt)
}

// isCurrent reports whether an event still counts for the status. The time zero stands for never.
func isCurrent(now, at time.Duration) bool { return at != 0 && now-at < status.Recent }
