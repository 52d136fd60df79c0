package beat

// A merging deals with a WebSocket host that gives one pong for several pings, as RFC 6455 section 5.5.3 allows.
//
// A repeated ping has the payload of the real ones, so the gateway can only count the pongs. It removes the first ones,
// and a pong therefore never confirms a message that the host has not read. But a removed pong may have been meant for a
// later real ping too. The gateway then pings again, and in the end forgets the pings that will get no answer.
type merging struct {
	inARow     int64 // inARow counts the pings that the host has got since the last message.
	isAnswered bool  // isAnswered is set if the host has sent a pong since the last ping.
	wasRemoved bool  // wasRemoved is set if the gateway has removed that pong, and has not pinged since.
}

func (m *merging) message() { m.inARow = 0 }

func (m *merging) ping() {
	m.inARow++
	m.isAnswered = false
	m.wasRemoved = false
}

func (m *merging) pong(isRemoved bool) {
	m.isAnswered = true
	m.wasRemoved = isRemoved
}

// mustAskAgain reports whether a real ping may have lost its pong. The next ping must have the same token, because the
// host may answer only that one.
func (m *merging) mustAskAgain(asked *ledger, token string) bool {
	return m.wasRemoved && asked.mayFollow(token)
}

// hasSkipped reports whether a host that now sends no further pong has skipped the unanswered pings. It is not merely
// slow, because it has read every message before them.
func (m *merging) hasSkipped(asked *ledger) bool {
	return m.isAnswered && !asked.hasHosts() && asked.count() < m.inARow
}
