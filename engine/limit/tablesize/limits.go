// Package tablesize derives the sizes of a lane's tables from a peer's memory budget. The configuration checks the
// budget with it, and package limit enforces the result.
package tablesize

import (
	"cmp"

	"sheaf/engine/wire"
	"sheaf/tunnel/peering"
)

const (
	// DefaultBudget is the memory in bytes that one peer's frames may occupy.
	DefaultBudget = 64 << 20
	// fixedBudget is the part that does not scale with the limits: both lanes' models
	// and their buffers for the longest frame and packet.
	fixedBudget = 16 << 20
	// maxBodies leaves room for the sizes byte, which a Hello carries in the same field as this limit.
	maxBodies = wire.MaxBodies - 256
)

// defaultLimits are the lanes' limits under the default budget.
var defaultLimits = [peering.NumClasses]wire.Limits{
	peering.ClassMessages: {
		Flows:     1 << 14,
		Templates: 1 << 12,
		Bodies:    3 << 20,
		Packets:   1 << 11,
		Bytes:     1 << 20,
		Model:     DefaultModel,
		History:   DefaultHistory,
	},
	peering.ClassBulk: {
		Flows:     1 << 11,
		Templates: 1 << 10,
		Bodies:    1 << 20,
		Packets:   1 << 10,
		Bytes:     1 << 19,
		Model:     DefaultModel / 4,
		History:   DefaultHistory,
	},
}

// Limits returns the table sizes to propose for a lane, given the peer's budget in
// bytes or 0 for the default. A peer that respects them cannot exceed the budget.
func Limits(budget int64, class peering.Class) wire.Limits {
	mib := (cmp.Or(budget, DefaultBudget) - fixedBudget) >> 20
	scale := func(n, most uint32) uint32 {
		return uint32(min(int64(n)*min(mib, 1<<20)/((DefaultBudget-fixedBudget)>>20), int64(most)))
	}
	l := defaultLimits[class]
	wide := wire.DefaultLimits
	return wire.Limits{
		Flows:     scale(l.Flows, wire.MaxFlows),
		Templates: scale(l.Templates, wire.MaxTemplates),
		Bodies:    scale(l.Bodies, maxBodies),
		Packets:   scale(l.Packets, wide.Packets),
		Bytes:     scale(l.Bytes, wide.Bytes),
		// A larger budget is for more flows, so these two only shrink with it.
		Model:   wire.FloorSize(int64(scale(l.Model, l.Model))),
		History: wire.FloorSize(int64(scale(l.History, l.History))),
	}
}
