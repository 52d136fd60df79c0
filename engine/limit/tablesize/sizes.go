package tablesize

import (
	"cmp"

	"sheaf/engine/wire"
	"sheaf/tunnel/peering"
)

// Sizes overrides how large each lane's body model and history may grow, in bytes.
// Zero selects the default, and a negative size turns the feature off.
type Sizes struct{ Model, History int64 }

// Reserved returns the part of a peer's budget that the sizes take from the other tables.
// The budget already has room for the defaults.
func (s Sizes) Reserved() int64 {
	return int64(peering.NumClasses) * int64(wire.FloorSize(s.Model)+wire.FloorSize(s.History))
}

// Limits is like the function [Limits], with the sizes applied.
func (s Sizes) Limits(budget int64, class peering.Class) wire.Limits {
	l := Limits(cmp.Or(budget, DefaultBudget)-s.Reserved(), class)
	l.Model = wire.FloorSize(cmp.Or(s.Model, int64(l.Model)))
	l.History = wire.FloorSize(cmp.Or(s.History, int64(l.History)))
	return l
}

// SendHistory returns how much of the negotiated history this build uses for what it sends.
// A history that was raised above the default is used in full.
func SendHistory(l wire.Limits) int {
	if l.History > DefaultHistory {
		return int(l.History)
	}
	return min(int(l.History), defaultSendHistory)
}
