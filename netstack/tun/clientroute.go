//go:build linux

package tun

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// InspectDirect describes the route that [Interface.DialDirectFor] would take for a client. The result uplink names
// the interface to which the host would forward the client's own packets. It is empty if they have no route, or the
// client is a program on this host. The result isHidden is set if a firewall mark or a program's user could give
// them another route.
func (t *Interface) InspectDirect(client netip.Addr, server netip.AddrPort) (uplink string, isHidden bool) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return "", true
	}

	selectors, err := t.hiddenSelectors(server.Addr())
	f, flowErr := t.flowOfClient(client, server)
	if err != nil || flowErr != nil {
		return "", err != nil || len(selectors) > 0
	}

	unmarked, unmarkedErr := t.kernel.lookUp(server.Addr(), f)
	isHidden = slices.ContainsFunc(selectors, func(s flow) bool {
		if s.user != 0 && f.in != 0 { // Forwarded packets have no user.
			return false
		}
		f.mark = s.mark
		f.user = s.user
		marked, err := t.kernel.lookUp(server.Addr(), f)
		return err != nil || unmarkedErr != nil || marked.link != unmarked.link || marked.nextHop() != unmarked.nextHop()
	})
	if unmarkedErr != nil || f.in == 0 {
		return "", isHidden
	}

	link, err := t.handle.LinkByIndex(unmarked.link)
	if err != nil { // The interface has just gone, and its route with it.
		return "", isHidden
	}
	return link.Attrs().Name, isHidden
}

// flowOfClient returns the flow with which the kernel finds the route that a client's packets would take to a steered
// server without steering.
func (t *Interface) flowOfClient(client netip.Addr, server netip.AddrPort) (flow, error) {
	if _, isSteered := t.steered[server]; !isSteered {
		return flow{}, errNotSteered
	}
	if err := t.spareLookUps(server); err != nil {
		return flow{}, err
	}

	back, err := t.kernel.lookUp(client, flow{proto: unix.IPPROTO_TCP})
	if back.kind == unix.RTN_LOCAL { // The host's own packets arrive on no interface.
		back.link = 0
	}
	return unsteeredFlow(client, back.link, server), err
}

// hiddenSelectors returns the firewall marks and the users for which another program's rule gives the packets of an
// address's IP version a table of their own, or discards them. The marks of wg-quick and Tailscale do not count, because
// they only spare the VPN's own packets.
func (t *Interface) hiddenSelectors(a netip.Addr) (selectors []flow, err error) {
	rules, err := t.kernel.listRules()
	rules = slices.DeleteFunc(rules, func(r rule) bool { return r.family != family(a) })
	isUsual := func(r rule) bool { return r.table == unix.RT_TABLE_MAIN || r.table == unix.RT_TABLE_DEFAULT }
	for _, r := range rules {
		// The kernel rejects the packets of a mark that only spares them if the usual tables have no route.
		onlySpares := r.table == unix.RT_TABLE_UNSPEC && slices.ContainsFunc(rules, func(other rule) bool {
			return other.mark == r.mark && isUsual(other)
		})
		if r.isInverted || isUsual(r) || r.isOwn() {
			continue
		}

		var s flow
		if !onlySpares {
			s.mark = r.mark
		}
		s.user = r.users.last
		if s != (flow{}) && !slices.Contains(selectors, s) {
			selectors = append(selectors, s)
		}
	}
	return selectors, err
}
