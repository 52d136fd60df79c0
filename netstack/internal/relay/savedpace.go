package relay

import (
	"errors"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/budget"
)

// maxSavedRate is far above the quota of any broker.
const maxSavedRate = 1 << 16

// ResumePace is like [Pace] for a queue that the gateway's previous process has left.
// The last messages of that process count against the quota, so the held ones first wait for a period.
func ResumePace(broker End, saved *carryover.Pace, memory *budget.Budget) (End, error) {
	e := newPacedEnd(broker, saved.Rate, memory)
	if saved.Rate <= 0 || saved.Rate > maxSavedRate || !e.packets.Restore(saved.Packet) {
		return nil, errors.New("the saved queue for the broker's quota is damaged")
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case saved.IsMQTT:
		e.protocol = isMQTT
	case saved.HasBegun:
		e.protocol = isOther
	}
	if len(saved.Held) > 0 {
		for range saved.Rate {
			e.quota.count()
		}
		e.hold(saved.Held)
		e.isHolding = saved.IsHolding
		e.release()
	}
	return e, nil
}

// Parts implements [carryover.Saver].
func (e *pacedEnd) Parts() []carryover.Part { return carryover.PartsOf(e.End, pacePart{e}) }

type pacePart struct{ end *pacedEnd }

// Freeze implements [carryover.Part]. The base is frozen first, so no write holds the lock for long.
func (p pacePart) Freeze(func()) {
	e := p.end
	e.mu.Lock()
	defer e.mu.Unlock()
	e.isFrozen = true
	e.shrunk.Broadcast()
}

// Save implements [carryover.Part].
func (p pacePart) Save(to carryover.Slot) error {
	e := p.end
	e.mu.Lock()
	defer e.mu.Unlock()
	to.Own.Pace = &carryover.Pace{
		Rate:      e.quota.rate,
		HasBegun:  e.protocol != notYetKnown,
		IsMQTT:    e.protocol == isMQTT,
		Held:      e.held,
		IsHolding: e.isHolding,
	}
	if e.protocol == isMQTT { // Otherwise the framer may have failed.
		to.Own.Pace.Packet = e.packets.Save()
	}
	return nil
}
