package beat

import "time"

// A merging deals with a WebSocket host that gives one pong for several pings, as RFC 6455 section 5.5.3 allows.
//
// A repeated ping has the payload of the real ones, so the gateway can only count the pongs. It removes the first ones,
// and a pong therefore never confirms a message that the host has not read. But a removed pong may have been meant for a
// later real ping too. The gateway then pings again, and in the end forgets the pings that will get no answer.
// If no message lies between the two pings, the real one simply gets the first pong.
type merging struct {
	inARow     int64 // inARow counts the pings that the host has got since the last message.
	isAnswered bool  // isAnswered is set if the host has sent a pong since the last ping.
	wasRemoved bool  // wasRemoved is set if the gateway has removed that pong, and has not pinged since.

	waitsFrom time.Duration // waitsFrom is the time of the host's last pong, or of the first ping after that.
	delay     time.Duration // delay is how long the host took for its last pong.
}

func (m *merging) message() { m.inARow = 0 }

func (m *merging) ping(now time.Duration) {
	if m.isAnswered || m.waitsFrom == 0 {
		m.waitsFrom = now
	}
	m.inARow++
	m.isAnswered = false
	m.wasRemoved = false
}

func (m *merging) pong(now time.Duration, isRemoved bool) {
	m.delay = now - m.waitsFrom
	m.waitsFrom = now
	m.isAnswered = true
	m.wasRemoved = isRemoved
}

// mustAskAgain reports whether a real ping may have lost its pong. The next ping must have the same token, because the
// host may answer only that one.
func (m *merging) mustAskAgain(asked *ledger, token string) bool {
	return m.wasRemoved && asked.mayFollow(token)
}

// skippedAt returns when the unanswered pings count as skipped if the host sends no further pong, or Never. No message
// may hold those pings up. A device that reads one frame in each pass of a slow loop gets the time for another pass.
func (m *merging) skippedAt(asked *ledger) time.Duration {
	if !m.isAnswered || !asked.hasOwn() || asked.hasHosts() || asked.count() >= m.inARow {
		return Never
	}
	return m.waitsFrom + max(stallTime, m.delay+m.delay/4)
}
