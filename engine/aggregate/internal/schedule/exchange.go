package schedule

import (
	"time"

	"sheaf/parsers"
)

// Traffic that is not known to be pub-sub is either an exchange or a feed. In an exchange, such as a DNS
// query, a poll or a keystroke, somebody waits for the reply, so it must not be held for a batch. A feed,
// such as syslog, gets no replies and gains as much from batches as messages do.

// feedAfter is how long a flow must go on sending without a reply to count as a feed. It exceeds the round
// trip over a satellite.
const feedAfter = 2 * time.Second

// Replied records that the reverse direction of the flow has carried payload.
func (f *Flow) Replied() {
	if f.sender != nil {
		f.sender.replied = true
	}
}

// inExchange records a packet of a flow that may be interactive, and reports whether it belongs to an
// exchange. The first data begins one, and so does the first after each reply.
func (s *sender) inExchange(now time.Duration, p *Packet) bool {
	isData := p.Classes&(1<<parsers.ClassData) != 0
	if isData && (s.replied || s.feedAt == 0) {
		s.replied = false
		s.feedAt = now + feedAfter
	}
	return now < s.feedAt
}
