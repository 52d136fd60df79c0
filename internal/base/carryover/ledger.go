package carryover

import (
	"net/netip"
	"time"
)

// A Ledger has the ways that the devices of one site have earned to one server. Package engine/ways explains its fields,
// and defines the numbers of states, ways and outcomes.
//
// Its times are readings of its owner's clock, and zero stands for never. The next process must continue that clock.
type Ledger struct {
	Breakers  []Breaker
	Streak    Streak
	HurriedAt time.Duration
}

// A Client is a program at an address.
type Client struct {
	Address netip.Addr
	Program uint32
}

// A Breaker is the circuit breaker of one client.
type Breaker struct {
	Client                   Client
	State, Cause             uint8
	IsConfirmed              bool
	Lockouts, InARow, Recent int
	JudgedAt, ProvenAt       time.Duration
	// ExcusedAt is indexed by the outcome.
	ExcusedAt        []time.Duration
	Pause            int
	TrialAt, TriedAt time.Duration
}

// A Streak counts the failures of the cheapest way.
type Streak struct {
	Failures             int
	First                netip.Addr
	IsShared             bool
	FailedAt, AvoidUntil time.Duration
	NextTrial, TrialWait time.Duration
}

// An Attempt is a ledger's choice for one connection.
type Attempt struct {
	Client                 Client
	Began                  time.Duration
	Way, Failure           uint8
	IsTentative, HasWorked bool
}
