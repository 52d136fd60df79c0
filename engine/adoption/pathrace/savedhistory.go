package pathrace

import (
	"net/netip"

	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
	"sheaf/internal/base/carryover"
)

// This file passes a server's history on to the gateway's next process. The numbers of the causes, the signs and the
// kinds of traffic are thereby part of a stored format.

// Save returns the server's history. Each connection is saved with its relay.
func (s *Server) Save() *carryover.History {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.history
	saved := &carryover.History{
		BypassedUntil: h.bypassedUntil, Cause: uint8(h.cause), FailedAt: h.failedAt, FailedSince: h.failedSince,
		ServerDownAt: h.serverDownAt, AnswerTime: h.answerTime, ExpectsHello: h.expectsHello,
		Ledger: h.ledger.Save(),
	}
	if h.isBypassed { // Any other outage begins again, because the new process needs time to connect too.
		saved.BypassedSince = h.since
	}
	for address, d := range h.devices {
		saved.Devices = append(saved.Devices, d.save(address))
	}
	return saved
}

// Restore replaces the history of a server that has had no connection. Its clock must continue the saved one.
func (s *Server) Restore(saved *carryover.History) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.history
	*h = newHistory()
	h.since = saved.BypassedSince
	h.isBypassed = h.since != 0
	h.down = h.isBypassed
	h.bypassedUntil = saved.BypassedUntil
	h.cause = restoreCause(saved.Cause)
	h.failedAt = saved.FailedAt
	h.failedSince = saved.FailedSince
	h.serverDownAt = saved.ServerDownAt
	h.answerTime = saved.AnswerTime
	h.expectsHello = saved.ExpectsHello
	h.ledger.Restore(&saved.Ledger)

	for i := range saved.Devices { // The next status drops the devices that it need not show.
		d := &saved.Devices[i]
		*h.directDevice(s.now(), d.Address) = restoreDevice(d)
	}
}

func (d *device) save(address netip.Addr) carryover.Device {
	r := &d.logins
	return carryover.Device{
		Address: address,
		Lost:    uint8(d.lost), LostAt: d.lostAt, LostBy: uint32(d.lostBy),
		Displaced: uint8(d.displaced), DisplacedAt: d.displacedAt,
		Doubted: uint32(d.doubted), DoubtedAt: d.doubtedAt,
		DirectAt: d.directAt, WentDirectAt: d.wentDirectAt, DialTime: d.dialTime, IsDiverted: d.isDiverted,
		LeftoverBegan: d.leftover.began, LeftoverAt: d.leftover.at,
		Uploader: d.uploader.client, UploaderKind: uint8(d.uploader.kind),
		Logins: carryover.Logins{
			RefusalSign: uint8(r.refusal.Sign), RefusalSize: r.refusal.AnswerSize, RefusedAt: r.refusedAt,
			IsRefusedInTunnel: r.isRefusedInTunnel, InARow: r.inARow,
			FailedDirectlyAt: r.failedDirectlyAt, MixedAt: r.mixedAt,
		},
	}
}

func restoreDevice(d *carryover.Device) device {
	r := &d.Logins
	return device{
		lost: restoreCause(d.Lost), lostAt: d.LostAt, lostBy: ways.Program(d.LostBy),
		displaced: restoreCause(d.Displaced), displacedAt: d.DisplacedAt,
		doubted: ways.Program(d.Doubted), doubtedAt: d.DoubtedAt,
		directAt: d.DirectAt, wentDirectAt: d.WentDirectAt, dialTime: d.DialTime, isDiverted: d.IsDiverted,
		leftover: leftover{began: d.LeftoverBegan, at: d.LeftoverAt},
		uploader: sender{client: d.Uploader, kind: Traffic(d.UploaderKind)},
		logins: loginRecord{
			refusal:   dialogue.Evidence{Sign: dialogue.Sign(r.RefusalSign), AnswerSize: r.RefusalSize},
			refusedAt: r.RefusedAt, isRefusedInTunnel: r.IsRefusedInTunnel, inARow: r.InARow,
			failedDirectlyAt: r.FailedDirectlyAt, mixedAt: r.MixedAt,
		},
	}
}

// restoreCause returns CauseNone for a cause that only a later release knows.
func restoreCause(saved uint8) Cause {
	if int(saved) >= len(causeTexts) {
		return CauseNone
	}
	return Cause(saved)
}
