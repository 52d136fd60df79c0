package ways

import (
	"net/netip"
	"slices"

	"sheaf/internal/base/carryover"
)

// This file passes a ledger on to the gateway's next process. The numbers of the states, ways and outcomes are thereby
// part of a stored format, and so is the hash of a program.

// Save returns the ledger's state.
func (l *Ledger) Save() carryover.Ledger {
	s := &l.streak
	saved := carryover.Ledger{
		HurriedAt: l.hurriedAt,
		Streak: carryover.Streak{
			Failures: s.failures, First: s.first, IsShared: s.isShared,
			FailedAt: s.failedAt, AvoidUntil: s.avoidUntil, NextTrial: s.nextTrial, TrialWait: s.trialWait,
		},
	}
	for _, breakers := range l.breakers.byAddress {
		for _, b := range breakers {
			saved.Breakers = append(saved.Breakers, b.save())
		}
	}
	return saved
}

// Restore replaces all but the ledger's Policy. The caller's clock must continue that of the saved ledger.
func (l *Ledger) Restore(saved *carryover.Ledger) {
	s := &saved.Streak
	l.hurriedAt = saved.HurriedAt
	l.streak = streak{
		failures: s.Failures, first: s.First, isShared: s.IsShared,
		failedAt: s.FailedAt, avoidUntil: s.AvoidUntil, nextTrial: s.NextTrial, trialWait: s.TrialWait,
	}

	t := table{byAddress: map[netip.Addr][]*breaker{}, count: min(len(saved.Breakers), MaxDevices)}
	for i := range t.count {
		b := restoreBreaker(&saved.Breakers[i])
		t.byAddress[b.client.Address] = append(t.byAddress[b.client.Address], b)
	}
	l.breakers = t
}

func (b *breaker) save() carryover.Breaker {
	return carryover.Breaker{
		Client: b.client.save(), State: uint8(b.state), Cause: uint8(b.cause), IsConfirmed: b.isConfirmed,
		Lockouts: b.lockouts, InARow: b.inARow, Recent: b.recent,
		JudgedAt: b.judgedAt, ProvenAt: b.provenAt, ExcusedAt: slices.Clone(b.excusedAt[:]),
		Pause: b.pause, TrialAt: b.trialAt, TriedAt: b.triedAt,
	}
}

func restoreBreaker(s *carryover.Breaker) *breaker {
	b := &breaker{
		client: restoreClient(s.Client), state: state(s.State), cause: Outcome(s.Cause), isConfirmed: s.IsConfirmed,
		lockouts: s.Lockouts, inARow: s.InARow, recent: s.Recent,
		judgedAt: s.JudgedAt, provenAt: s.ProvenAt,
		pause: min(max(s.Pause, 0), len(pauses)-1), trialAt: s.TrialAt, triedAt: s.TriedAt,
	}
	copy(b.excusedAt[:], s.ExcusedAt)
	return b
}

func (c Client) save() carryover.Client {
	return carryover.Client{Address: c.Address, Program: uint32(c.Program)}
}

func restoreClient(saved carryover.Client) Client {
	return Client{Address: saved.Address, Program: Program(saved.Program)}
}

// Save returns the argument of [RestoreAttempt].
func (a Attempt) Save() carryover.Attempt {
	return carryover.Attempt{
		Client: a.Client.save(), Began: a.Began, Way: uint8(a.Way), Failure: uint8(a.Failure),
		IsTentative: a.IsTentative, HasWorked: a.HasWorked,
	}
}

// RestoreAttempt returns an attempt of the gateway's previous process.
func RestoreAttempt(s *carryover.Attempt) Attempt {
	return Attempt{
		Client: restoreClient(s.Client), Began: s.Began, Way: Way(s.Way), Failure: Outcome(s.Failure),
		IsTentative: s.IsTentative, HasWorked: s.HasWorked,
	}
}
