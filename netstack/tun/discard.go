//go:build linux

package tun

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// discard returns the detour of a flow whose look-up has failed with err, if that is worth a report.
func (p *policy) discard(to netip.Addr, f flow, err error) (Detour, bool) {
	if p.tables.lookUp(unix.RT_TABLE_MAIN, to).link != p.index || !isDiscard(err) {
		return Detour{}, false
	}

	d := Detour{To: to, From: f.from, In: p.names[f.in], mark: f.mark}
	culprit := slices.IndexFunc(p.foreign, func(r rule) bool {
		return r.family == family(to) && r.selects(to, f, d.In) && p.tables.outcomeOf(r, onlyAddress(to)) == discarded
	})
	if culprit >= 0 && p.foreign[culprit].priority <= bypassPriority {
		d.Priority = p.foreign[culprit].priority
	}

	// Forwarded packets also fail for other reasons, such as rp_filter, and a plain filter deserves no lasting warning.
	return d, !d.MayBeIntended() || (d.Priority != 0 && p.mayBeKillSwitch(culprit) && !p.needsMark(p.foreign[culprit]))
}

// mayBeKillSwitch reports whether the foreign rule with an index may discard packets only because a VPN or an uplink is
// down. Such a rule has a table, or follows a rule that has a table and the same firewall mark.
func (p *policy) mayBeKillSwitch(index int) bool {
	r := p.foreign[index]
	return slices.ContainsFunc(p.foreign[:index+1], func(other rule) bool {
		return other.family == r.family && other.action == unix.FR_ACT_TO_TBL && other.neededMark() == r.neededMark()
	})
}

// needsMark reports whether a rule discards only what the firewall has failed to mark for an earlier rule, as on GL.iNet's
// routers. The flows without a mark then stand for no real packets. The marks of Tailscale and mwan3 do not count, because
// each has a rule of its own that discards.
func (p *policy) needsMark(r rule) bool {
	if r.from.IsValid() || r.to.IsValid() || r.neededMark() != 0 {
		return false
	}
	return slices.ContainsFunc(p.all, func(earlier rule) bool {
		routesByMark := earlier.action == unix.FR_ACT_TO_TBL && earlier.neededMark() != 0 && !earlier.isOwn()
		return routesByMark && earlier.family == r.family && earlier.priority < r.priority &&
			!slices.ContainsFunc(p.foreign, func(other rule) bool { return other.discards() && other.neededMark() == earlier.mark })
	})
}

// neededMark returns the firewall mark that a packet must have to be selected, or zero.
func (s selector) neededMark() uint32 {
	if s.isInverted {
		return 0
	}
	return s.mark
}

// isDiscard reports whether a look-up met an unreachable, prohibit or blackhole rule or route.
func isDiscard(err error) bool {
	return err == unix.ENETUNREACH || err == unix.EHOSTUNREACH || err == unix.EACCES || err == unix.EINVAL
}

// selects reports whether a flow to an address matches. in names the flow's interface, and is empty for the host's own.
func (s selector) selects(to netip.Addr, f flow, in string) bool {
	if in == "" {
		in = ownPackets
	}

	matchesAddresses := (!s.from.IsValid() || s.from.Contains(f.from)) && (!s.to.IsValid() || s.to.Contains(to))
	matchesPorts := isZeroOr(s.proto, f.proto) && s.sourcePorts.selects(f.sourcePort) && s.ports.selects(f.port)
	matchesSender := isZeroOr(s.in, in) && (s.mark^f.mark)&s.mask == 0 &&
		(!s.hasUsers || s.users.first <= f.user && f.user <= s.users.last)
	isUntested := s.out != "" || s.tos != 0 // No flow has these properties.
	return (matchesAddresses && matchesPorts && matchesSender && !isUntested) != s.isInverted
}

func (r portRange) selects(port uint16) bool { return r == portRange{} || r.contains(port) }
