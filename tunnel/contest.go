package tunnel

import (
	"net"
	"time"

	"sheaf/tunnel/internal/admission"
)

const (
	// firstLanes is the highest lane number on a process's first connection, where each handshake
	// and each lane may take one. A process with a higher number has been connected before.
	firstLanes = 2 * uint64(NumClasses)
	// freeTakeovers is how often gateways with one key may take the connection back from each
	// other. Each has then been seen twice, so the program can report both.
	freeTakeovers = 2
	// After that, the one without the connection must wait. The pause grows by contestFactor up to
	// maxContestPause, at which its handshakes cost less than 1 MB a day.
	minContestPause = 5 * time.Second
	maxContestPause = 20 * time.Minute
	contestFactor   = 5
)

// A contest keeps gateways that share a key from replacing each other's connection without end.
// A process that has just started always gets the connection, because it has probably replaced
// the last one. A process that comes back while a later one is connected runs beside that one.
// The peer's mutex guards a contest.
type contest struct {
	holder    [8]byte // The instance that opened the last lane.
	takeovers int
	pause     time.Duration
	waiting   net.Addr  // The address of the gateway that was last told to wait, or nil.
	due       time.Time // When the gateway that lost last should have come back.
}

// enter decides about a lane that the peer has opened from an address. It returns a [Deferral] or
// nil. The argument held says whether a connection that the peer dialed is still answering.
func (c *contest) enter(now time.Time, h header, from net.Addr, held bool) error {
	if c.isOver(now) {
		*c = contest{holder: c.holder}
	}
	if held && c.challenges(h) {
		if c.defers(now, h) {
			c.pause = min(max(contestFactor*c.pause, minContestPause), maxContestPause)
			c.waiting, c.due = from, now.Add(c.pause*5/4+admission.HandshakeTimeout) // The peer stretches the pause.
			return &Deferral{Reason: ReasonSuperseded, RetryAfter: c.pause}
		}
		c.takeovers, c.due = c.takeovers+1, now
	}
	if h.instance != c.holder {
		c.holder, c.waiting = h.instance, nil
	}
	return nil
}

// defers reports whether a lane must wait for as long as the holder answers.
func (c *contest) defers(now time.Time, h header) bool {
	return c.challenges(h) && c.takeovers == freeTakeovers && !c.isOver(now)
}

// challenges reports whether a lane comes from a process that runs beside the holder.
func (c *contest) challenges(h header) bool { return h.instance != c.holder && h.epoch > firstLanes }

// isOver reports whether the gateway that lost last has stayed away.
func (c *contest) isOver(now time.Time) bool { return now.Sub(c.due) > maxContestPause }

// rival returns the address of a gateway that is waiting for the connection, or nil.
func (c *contest) rival(now time.Time) net.Addr {
	if now.After(c.due) {
		return nil
	}
	return c.waiting
}
