//go:build linux

package tun

import (
	"iter"
	"net/netip"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/cidr"
	"sheaf/internal/base/prefixtable"
)

// routeTables holds the best route for each prefix, by the number of its routing table.
type routeTables map[uint32]*prefixtable.Table[route]

func (t routeTables) insert(r route) {
	if t[r.table] == nil {
		t[r.table] = new(prefixtable.Table[route])
	}
	if best, ok := t[r.table].Get(r.prefix); !ok || r.metric < best.metric {
		t[r.table].Insert(r.prefix, r)
	}
}

// around yields a table's routes that contain all of a prefix, the most specific first.
func (t routeTables) around(table uint32, prefix netip.Prefix) iter.Seq[route] {
	return func(yield func(route) bool) {
		if t[table] == nil {
			return
		}
		for _, r := range t[table].Supernets(prefix) {
			if !yield(r) {
				return
			}
		}
	}
}

// lookUp returns a table's route for an address, or the zero value.
func (t routeTables) lookUp(table uint32, a netip.Addr) route {
	for r := range t.around(table, onlyAddress(a)) {
		return r
	}
	return route{}
}

// An outcome is what a rule does with a packet that it selects.
type outcome uint8

const (
	undecided outcome = iota // The rule may leave the packet to the next rule.
	routed
	discarded
)

// outcomeOf returns what a rule does with the packets for a prefix, apart from those that have a more specific route.
func (t routeTables) outcomeOf(r rule, to netip.Prefix) outcome {
	if r.discards() {
		return discarded
	}
	if r.action != unix.FR_ACT_TO_TBL {
		return undecided
	}

	for best := range t.around(r.table, to) {
		isSuppressed := best.prefix.Bits() < r.minBits
		isForAllSenders := best.tos == 0 && (best.sourceBits == 0 || cidr.Covers(best.senders(), r.from) && !r.isInverted)
		switch {
		case best.discards() && (!isSuppressed || r.family == unix.AF_INET): // IPv4 suppresses no such route.
			return discarded
		case best.kind == unix.RTN_UNICAST && isForAllSenders && !isSuppressed && !t.hasThrowInside(r.table, to):
			return routed
		}
		break
	}
	return undecided
}

// hasThrowInside reports whether a table that has routes hands a part of a prefix back to the rules.
func (t routeTables) hasThrowInside(table uint32, prefix netip.Prefix) bool {
	for _, r := range t[table].Subnets(prefix) {
		if r.kind == unix.RTN_THROW {
			return true
		}
	}
	return false
}
