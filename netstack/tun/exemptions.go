//go:build linux

package tun

import (
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"

	"sheaf/internal/base/lifecycle"
	"sheaf/internal/base/prefixtable"
	"sheaf/parsers/ip"
)

// exemptions tracks the tunnel's own flows, and decides which of them need the bypass (policy rules that keep them
// out of the interface). On most hosts none does, and the kernel then gets no rules. The interface's routing lock
// guards the fields that are not atomic.
type exemptions struct {
	// listeners have no remote address. They need the bypass once roaming is set, which means that
	// an added route may contain a peer's outer address.
	listeners []Exemption
	roaming   atomic.Bool
	// covered lists those whose remote address is in an added route, most recently used last.
	covered []Exemption
	// dormant holds the others by remote address, in case a route for them is added.
	dormant      *prefixtable.Table[[]Exemption]
	dormantCount int

	// guarded is a snapshot of listeners and covered for the packet path.
	guarded atomic.Pointer[[]Exemption]
	// inUse is true while the kernel may have rules, and err is the result of the last update.
	inUse atomic.Bool
	err   error
	// stale asks Keep for an update.
	stale chan struct{}
}

// Beyond maxCovered the oldest exemption is forgotten, and beyond maxDormant all dormant ones are.
// A forgotten exemption returns when its peer is dialed again.
const (
	maxCovered = 256
	maxDormant = 1 << 16
)

// Exempt makes packets follow the host's own routes even if a present or future route of the
// interface contains their destination. [Interface.Faults] reports a failure.
func (t *Interface) Exempt(e Exemption) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.exempt.add(e, t.covers(e.Remote.Addr())) {
		t.updateBypass()
	}
}

// Unexempt ends an exemption for a destination that the interface covers.
func (t *Interface) Unexempt(e Exemption) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.exempt.remove(e) {
		t.updateBypass()
	}
}

// Covers reports whether an added route or a refused prefix contains a.
func (t *Interface) Covers(a netip.Addr) bool {
	t.routing.Lock()
	defer t.routing.Unlock()
	return t.covers(a)
}

func (t *Interface) covers(a netip.Addr) bool {
	for bits := range a.BitLen() + 1 {
		if p, _ := a.Prefix(bits); t.routes[p].added || t.held[p] {
			return !a.IsLoopback() // The local table takes loopback addresses before any route of the interface.
		}
	}
	return false
}

// Looped reports whether a packet from the interface is exempt and must be dropped. That happens
// when a peer roams into an added route or another program deletes the rules, and Keep then sets
// up the bypass. isOwn recognises the host's addresses. Looped takes no lock.
func (t *Interface) Looped(h *ip.Header, isOwn func(netip.Addr) bool) bool {
	guarded := t.exempt.guarded.Load()
	if guarded == nil {
		return false
	}

	matches := func(end netip.AddrPort, a netip.Addr, port uint16) bool {
		return (end.Port() == 0 || end.Port() == port) && (!end.Addr().IsValid() || end.Addr() == a)
	}
	src, dst := h.Ports()
	for _, e := range *guarded {
		if e.Proto == h.Proto && matches(e.Local, h.Src(), src) && matches(e.Remote, h.Dst(), dst) && isOwn(h.Src()) {
			t.exempt.roaming.Store(true)
			lifecycle.Signal(t.exempt.stale)
			return true
		}
	}
	return false
}

// add records an exemption and reports whether the bypass needs an update.
func (x *exemptions) add(e Exemption, covered bool) (changed bool) {
	switch a := e.Remote.Addr(); {
	case !a.IsValid():
		x.listeners = append(x.listeners, e)
		return true
	case covered:
		// A known exemption already has its rule. It only moves to the end, so that it is the last to be forgotten.
		changed = !x.remove(e)
		x.covered = append(x.covered[max(0, len(x.covered)+1-maxCovered):], e)
	default:
		// No route contains the address, so the exemption needs no rule until cover finds it.
		host := netip.PrefixFrom(a, a.BitLen())
		same, _ := x.dormant.Get(host)
		if slices.Contains(same, e) {
			break
		}

		x.dormantCount++
		if x.dormantCount > maxDormant {
			x.dormant = new(prefixtable.Table[[]Exemption])
			x.dormantCount = 1
			same = nil
		}
		x.dormant.Insert(host, append(same, e))
	}
	return changed
}

func (x *exemptions) remove(e Exemption) (found bool) {
	i := slices.Index(x.covered, e)
	if i >= 0 {
		x.covered = slices.Delete(x.covered, i, i+1)
	}
	return i >= 0
}

// cover activates the dormant exemptions inside a new route p, and reports whether the bypass needs an update.
// supernet says that p is broad enough to contain the outer addresses of roaming peers.
func (x *exemptions) cover(p netip.Prefix, supernet bool) (changed bool) {
	changed = supernet && !x.roaming.Swap(true)
	for _, same := range x.dormant.Subnets(p) {
		for _, e := range same {
			changed = x.add(e, true) || changed
		}
	}
	return changed
}

// updateBypass applies the exemptions to the kernel. The caller holds the routing lock.
func (t *Interface) updateBypass() {
	x := &t.exempt
	needed := slices.Concat(x.covered, x.listeners)
	x.guarded.Store(new(needed))
	if !x.roaming.Load() {
		needed = x.covered
	}

	staysUnused := len(needed) == 0 && !x.inUse.Load()
	if t.closed || staysUnused {
		return
	}

	x.inUse.Store(true)
	x.err = t.bypass.apply(needed, t.isHostRoute)
	if x.err != nil {
		x.err = fmt.Errorf("cannot route the tunnel's own packets around %s: %w", t.name, x.err)
	}
	x.inUse.Store(len(needed) > 0 || x.err != nil) // A failed update may have left rules behind.
	if !t.closing.Load() {
		t.updatePins() // The exempt packets must jump over the pins before the first of them is sent.
	}
}

// keepBypass updates the bypass whenever the host's routes change, until done is closed. It uses at most a tenth
// of a CPU.
func (t *Interface) keepBypass(done <-chan struct{}) {
	repeatWhenStale(done, t.exempt.stale, 0, func() {
		t.routing.Lock()
		defer t.routing.Unlock()
		t.updateBypass()
	})
}
