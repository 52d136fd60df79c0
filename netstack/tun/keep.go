//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/lifecycle"
)

// Keep restores the link state, addresses and routes until Close. Network managers flush
// foreign routes, and an interface that goes down loses all of its own. Keep calls report after
// each repair, one call at a time.
//
// To avoid fighting a deliberate change, the pause between repairs doubles up to 30 seconds. A
// minute without a repair resets it. A removed interface is not recreated, and Read then fails
// with ErrGone.
func (t *Interface) Keep(report func(Repair)) {
	changed := make(chan struct{}, 1)
	go watchNetlink(t.events, changed, func(m syscall.NetlinkMessage) bool {
		t.policy.invalidate()
		if t.concernsBypass(m) {
			lifecycle.Signal(t.exempt.stale)
		}
		return t.concerns(m)
	})

	done := make(chan struct{})
	defer close(done)
	go t.keepBypass(done)

	var backoff backoff
	var last error
	timer := time.NewTimer(0) // Something may have changed already.
	defer timer.Stop()
	armed := true
	arm := func() {
		if !armed {
			armed = true
			timer.Reset(backoff.delay(time.Now()))
		}
	}

	for {
		select {
		case _, ok := <-changed:
			if !ok {
				return
			}
			lifecycle.Signal(t.exempt.stale) // Messages may have been lost.
			t.policy.invalidate()
			arm()
		case <-t.failed:
			arm()
		case now := <-timer.C:
			armed = false
			repaired, err := t.Restore()
			if len(repaired) == 0 && err == nil {
				last = nil
				continue
			}

			backoff.repaired(now)
			isRepeatedError := len(repaired) == 0 && last != nil && err.Error() == last.Error()
			if !isRepeatedError {
				report(Repair{repaired, err, backoff.pause})
			}
			last = err
			if err != nil && !errors.Is(err, ErrGone) {
				arm()
			}
		}
	}
}

// These are the delays that Keep uses.
const (
	settle     = 50 * time.Millisecond  // Changes tend to come in groups.
	firstPause = 250 * time.Millisecond // This pause follows the first repair.
	lastPause  = 30 * time.Second
	keepQuiet  = time.Minute // This much quiet resets the backoff.
)

// A backoff spaces out repairs.
type backoff struct {
	pause time.Duration // pause is the minimum time between two repairs.
	last  time.Time
}

// delay returns how long to wait for the next repair.
func (p *backoff) delay(now time.Time) time.Duration {
	if now.Sub(p.last) > keepQuiet {
		p.pause = 0
	}
	return max(settle, p.last.Add(p.pause).Sub(now))
}

// repaired notes a repair.
func (p *backoff) repaired(now time.Time) {
	p.pause = min(max(2*p.pause, firstPause), lastPause)
	p.last = now
}

// repeatWhenStale calls update after each signal on stale, until done is closed. It rests in between for at least
// minRest, and long enough to use at most a tenth of a CPU.
func repeatWhenStale(done, stale <-chan struct{}, minRest time.Duration, update func()) {
	for {
		select {
		case <-stale:
		case <-done:
			return
		}

		began := time.Now()
		update()
		select {
		case <-time.After(max(minRest, 9*time.Since(began))):
		case <-done:
			return
		}
	}
}

// concerns reports whether a message may call for a repair. IPv4 does not announce routes that
// vanish with an interface or its last address.
func (t *Interface) concerns(m syscall.NetlinkMessage) bool {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK, unix.RTM_DELADDR:
		// Link and address messages both have the interface index at offset 4.
		return len(m.Data) >= 8 && int(uint32Of(m.Data[4:])) == t.index
	case unix.RTM_DELROUTE:
		r, ok := parseRoute(m.Data)
		return ok && (r.link == t.index || r.isFallback())
	case unix.RTM_NEWROUTE:
		r, ok := parseRoute(m.Data)
		return ok && t.mayReplace(r)
	case unix.RTM_DELRULE:
		r, ok := parseRule(m.Data)
		return ok && t.ownsSteeringRule(r)
	}
	return false
}

// concernsBypass reports whether a message may mean that the bypass is out of date.
func (t *Interface) concernsBypass(m syscall.NetlinkMessage) bool {
	if !t.exempt.inUse.Load() {
		return false
	}

	switch m.Header.Type {
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		return m.Header.Pid != t.bypass.kernel.port // The bypass's own changes need no update.
	case unix.RTM_NEWRULE:
		return false
	case unix.RTM_DELRULE:
		// setRules itself deletes the rule with which it has tested the kernel, and reacting to that would loop.
		t.routing.Lock()
		defer t.routing.Unlock()
		return !errors.Is(t.exempt.err, errNoPortRules)
	}
	return true
}

// mayReplace reports whether a new route has the prefix and the metric of one of the interface's.
func (t *Interface) mayReplace(r route) bool {
	t.routing.Lock()
	defer t.routing.Unlock()
	return t.needsFallback(r.prefix) && (r.metric == t.route(r.prefix).metric || r.metric == t.fallback)
}

// Faults returns the current faults in a slice that the caller owns. The error wraps ErrGone if
// the interface was removed.
func (t *Interface) Faults() ([]Fault, error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return nil, nil
	}
	return t.inspect()
}

// Restore repairs faults immediately and returns those that it repaired.
func (t *Interface) Restore() (repaired []Fault, err error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return nil, nil
	}
	return t.repair(t.inspect())
}

// repair takes the results of inspect, and returns those of Restore.
func (t *Interface) repair(faults []Fault, err error) (repaired []Fault, _ error) {
	for _, f := range faults {
		if f.repair == nil {
			continue
		}
		if failed := f.repair(); failed != nil {
			err = errors.Join(err, fmt.Errorf("TUN interface %s: %s: %w", t.name, f.What, failed))
			continue
		}
		repaired = append(repaired, f)
	}

	if err == nil {
		return repaired, nil
	}

	// The kernel takes an interface down before it removes it, so an inspection can mistake the removal for a fault.
	if _, missing := t.currentLink(); errors.Is(missing, ErrGone) {
		_ = t.device.Close() // This unblocks Read even if the interface moved to another namespace.
		return nil, missing
	}
	return repaired, err
}

// currentLink asks the kernel for the interface's state.
func (t *Interface) currentLink() (netlink.Link, error) {
	link, err := t.handle.LinkByIndex(t.index)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		err = ErrGone
	}
	if err != nil {
		return nil, fmt.Errorf("TUN interface %s: %w", t.name, err)
	}
	return link, nil
}

// inspect compares the kernel's state with the configuration. It returns the faults in the
// order in which they must be repaired.
func (t *Interface) inspect() (faults []Fault, err error) {
	link, err := t.currentLink()
	if err != nil {
		return nil, err
	}

	up := link.Attrs().Flags&net.FlagUp != 0
	if !up {
		faults = append(faults, Fault{
			What:   "the interface is down",
			repair: func() error { return t.handle.LinkSetUp(t.link) },
		})
	}

	have, err := t.handle.AddrList(t.link, netlink.FAMILY_ALL)
	if err != nil {
		return faults, fmt.Errorf("TUN interface %s: listing its addresses: %w", t.name, err)
	}
	// These subnet routes are checked. The kernel recreates the others when the link or address returns.
	var subnets []route
	for _, a := range t.addresses {
		if !slices.ContainsFunc(have, func(h netlink.Addr) bool { return h.IPNet.String() == a.String() }) {
			faults = append(faults, Fault{
				What:   fmt.Sprintf("address %s is missing", a),
				repair: func() error { return t.addAddress(a) },
			})
		} else if up && !a.IsSingleIP() {
			subnets = append(subnets, t.subnet(a))
		}
	}

	for _, a := range t.locals {
		if !slices.ContainsFunc(have, func(h netlink.Addr) bool { return h.IP.Equal(a.AsSlice()) }) {
			faults = append(faults, Fault{
				What:   fmt.Sprintf("address %s is missing", a),
				repair: func() error { return t.addLocalAddress(a) },
			})
		}
	}

	if t.exempt.err != nil {
		faults = append(faults, Fault{What: t.exempt.err.Error()})
	}
	if t.pinErr != nil {
		faults = append(faults, Fault{What: t.pinErr.Error()})
	}
	if detours := t.policy.current(); detours != "" {
		faults = append(faults, Fault{What: detours})
	}

	more, err := t.inspectRoutes(append(subnets, t.neighbours...))
	steering, steeringErr := t.inspectSteering()
	blocks, blocksErr := t.inspectBlocks()
	return slices.Concat(faults, more, steering, blocks), errors.Join(err, steeringErr, blocksErr)
}

// inspectRoutes checks the subnet routes and the added routes against one listing.
func (t *Interface) inspectRoutes(subnets []route) (faults []Fault, err error) {
	listed, err := t.host.reload()
	if err != nil {
		return nil, fmt.Errorf("TUN interface %s: %w", t.name, err)
	}

	// The position of a route decides between equal metrics.
	position := make(map[routeKey]int, len(listed))
	for i, r := range listed {
		position[r.key()] = i + 1
	}
	require := func(p netip.Prefix, what string, r route) {
		if position[r.key()] == 0 {
			faults = append(faults, Fault{
				Route:  p,
				What:   fmt.Sprintf("%s %s is missing", what, r.prefix),
				repair: func() error { return t.putRoute(r) },
			})
		}
	}

	for _, r := range subnets {
		require(netip.Prefix{}, "route", r)
	}
	for p := range t.held {
		if t.fallback != 0 && !t.stateOf(p).added { // The next loop checks the added routes.
			require(p, "fallback route", fallbackRoute(p, t.fallback))
		}
	}

	for _, p := range t.sortedRoutes() {
		state := t.routes[p]
		for _, part := range KernelPrefixes(p) {
			own := t.route(part)
			if state.installed {
				require(p, "route", own)
			} else if position[own.key()] != 0 && !t.stateOf(part).installed {
				faults = append(faults, Fault{
					Route:  p,
					What:   fmt.Sprintf("route %s is not withdrawn", part),
					repair: func() error { return t.dropRoute(own) },
				})
			}
			if t.fallback != 0 {
				require(p, "fallback route", fallbackRoute(part, t.fallback))
			}

			other, found := t.host.find(part, func(r route) bool {
				if at := position[own.key()]; at != 0 {
					isTied := r.metric == own.metric && !t.standby
					return position[r.key()] < at || isTied
				}
				return t.conflicts(r)
			})
			if !found {
				other, found = t.host.diversion(part)
			}
			if found {
				faults = append(faults, Fault{Route: p, What: t.overlapError(part, other).Error()})
			}
		}
	}
	return faults, nil
}
