package liveness

import "time"

const (
	// restartTime is how long a peer that has announced its restart may take to answer again.
	restartTime = 10 * time.Second
	// turnTime is how long a site's handshake and lanes may take once its turn has come. It covers a lost flight.
	turnTime = 5 * time.Second
	// A fleet's sites send probesPerWindow probes in each reconnect window while they wait for a restart. The listener
	// then gets as many packets per second as its own notifications would cause.
	probesPerWindow = 5
)

// A restart is the wait for a peer that has announced its return. The zero value waits for nothing.
type restart struct {
	// backBy is when the wait ends. A turn can put that off until limit. The limit is needed because neither the answer
	// to a probe nor a busy peer's refusal is authenticated, and because a peer may announce one restart after another.
	backBy, limit time.Time
}

// Restarting reports that the peer has ended a connection, and has announced that it will be back at once.
func (m *Machine) Restarting(now time.Time) {
	m.now = now
	if !m.awaitsRestart() {
		m.restart.limit = now.Add(restartTime + m.window + maxBusyWindow)
	}
	m.awaitRestartUntil(now.Add(restartTime + m.window/probesPerWindow))
}

// BackBy returns when the peer should be connected again after the last restart that it has announced, or zero.
func (m *Machine) BackBy() time.Time { return m.restart.backBy }

func (a *stepContext) awaitsRestart() bool { return a.now.Before(a.restart.backBy) }

func (a *stepContext) awaitRestartUntil(end time.Time) {
	if end.After(a.restart.limit) {
		end = a.restart.limit
	}
	a.restart.backBy = later(a.restart.backBy, end)
}

// allowForTurn extends the wait for a restart, because the peer is back and the site has drawn a turn.
func (a *stepContext) allowForTurn(turn time.Time) {
	if a.awaitsRestart() {
		a.awaitRestartUntil(turn.Add(turnTime))
	}
}
