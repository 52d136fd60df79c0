package hold

import (
	"time"

	"sheaf/internal/base/carryover"
)

// This file takes a connection to the gateway's next process. The host's rate and its timeouts are learnt again.

// Save returns the flow's state.
func (f *Flow) Save(now time.Duration) carryover.Flow {
	h := &f.silence.handshake
	saved := carryover.Flow{
		Sent:        f.scanner.save(f.policy.registry),
		IsLoginOver: h.isOver, IsLoginRead: h.isRead, IsLoginCut: h.isCut || h.writes > 0,
		Interval: h.limit.Interval, Timeout: h.limit.Timeout,
		HasRequested: f.hasRequested, IsOneWaySocket: f.socket.isOneWay,
	}
	if h.isRead { // Otherwise no message can count as one-way, and the bytes at hand may be those of the login.
		saved.OneWay = f.oneWay.Save(now)
	}
	if f.requests != nil {
		saved.NATS = f.requests.save(now, f.policy)
	}
	return saved
}

// Restore undoes Save in a new flow, and reports false if the state is damaged.
func (f *Flow) Restore(now time.Duration, saved *carryover.Flow) bool {
	f.scanner.restore(f.policy.registry, saved.Sent)
	f.hasRequested = saved.HasRequested
	f.mayBeUrgent = true // The topic of an unfinished message is gone.
	hasBegun := saved.IsLoginOver || saved.IsLoginCut
	f.socket = socketType{isOver: saved.Sent.Protocol != "", isOneWay: saved.IsOneWaySocket}
	if hasBegun {
		f.oneWay.Restore(now, saved.OneWay)
	}

	// The other host has heard nothing during the pause, so the first bytes must not wait.
	f.silence = silence{since: now - saved.Timeout, beatAt: now}
	f.silence.handshake = Handshake{
		isOver: hasBegun, isRead: saved.IsLoginRead, isCut: saved.IsLoginCut,
		limit: SilenceLimit{Interval: saved.Interval, Timeout: saved.Timeout},
	}

	if saved.NATS != nil {
		f.requests = newNATSRequests(f.key)
		f.requests.restore(now, f.policy, saved.NATS)
	}
	return carryover.AreCounts(int64(saved.Interval), int64(saved.Timeout))
}

func (r *natsRequests) save(now time.Duration, p *Policy) *carryover.NATSRequests {
	saved := &carryover.NATSRequests{
		Received: r.scanner.save(p.registry), DoubtUntil: carryover.MomentOf(now, r.doubtUntil),
		Pulls: r.pulls, HasUnreadable: r.hasUnreadable, HasSubscription: r.hasSubscription,
	}
	for _, in := range r.inboxes {
		saved.Inboxes = append(saved.Inboxes, in.hash)
	}
	return saved
}

func (r *natsRequests) restore(now time.Duration, p *Policy, saved *carryover.NATSRequests) {
	r.scanner.restore(p.registry, saved.Received)
	r.doubtUntil = saved.DoubtUntil.Reading(now)
	r.pulls = saved.Pulls
	r.hasUnreadable = saved.HasUnreadable
	r.hasSubscription = saved.HasSubscription
	for _, hash := range saved.Inboxes[:min(len(saved.Inboxes), maxInboxes)] {
		r.inboxes = append(r.inboxes, inbox{hash: hash, usedAt: now})
	}
}

// Save returns the finder's state.
func (f *RetainedFinder) Save(p *Policy) carryover.Finder {
	return carryover.Finder{Bookmark: f.scanner.save(p.registry), Unrecognised: f.unrecognised}
}

// Restore undoes Save in a new finder.
func (f *RetainedFinder) Restore(p *Policy, saved *carryover.Finder) {
	f.scanner.restore(p.registry, saved.Bookmark)
	f.unrecognised = max(saved.Unrecognised, 0)
}
