package carryover

import "time"

// A Volume is a number of bytes that are sent, and one of bytes that are received.
type Volume = [2]uint64

// A Tally is the estimate of what a session's connections would have cost without sheaf. The statements of both gateways
// count from the session's start, so they need it.
type Tally struct {
	Settled, Surplus, Own, Handshakes Volume
	// Mirror is the peer's figure for this end's hosts, and Theirs this end's figure for the peer's.
	Mirror, Theirs RemoteEstimate
	Opened         uint64
	LastScale      [2]int8
	Debt, Credit   int
	// LastTotals has the totals of the peer's last statement.
	LastTotals [2]uint32
}

// A RemoteEstimate is one gateway's figure for the hosts of the other.
type RemoteEstimate struct {
	Stated, Guessed, Total, Handshake        Volume
	Excess                                   [2]float64
	GuessedAt                                Moment
	LongestPause, PreviousPause, LearntPause time.Duration
}

// A Meter is one connection's part in a [Tally].
type Meter struct {
	// Record is what TLS adds to each write.
	Record int
	// Hosts has the host at this end first.
	Hosts [2]MeteredHost
}

// A MeteredHost has what a host's next ACKs and keepalives depend on.
type MeteredHost struct {
	WroteAt, AnswerBy      Moment
	BeatAt                 [2]Moment
	OwesAck, IsInteractive bool
}
