//go:build linux

package simulate

import (
	"cmp"
	"errors"
	"slices"
	"syscall"
	"time"

	"sheaf/engine/split/conncore"
)

// This file finds the failures that a connection of a fleet has met. It compares times only to put events in order.
// Where it matters whether the gateways had recovered, the evidence is that later messages have crossed.

// A span is the time from one moment to another.
type span struct{ from, to time.Duration }

func (s span) overlaps(from, to time.Duration) bool { return s.from <= to && from <= s.to }

// A stop is the end of a gateway, or of its part in a site's connections.
type stop struct {
	span         // span lasts until the gateway has been replaced.
	isClean bool // A clean stop first delivers what waits.
	isMove  bool // The site has changed to another hub.
	gateway int
}

// faultsOf returns the faults that have hit a site or a hub. A change of the settings counts only if it begins a new
// epoch, and then for all sites. A planned restart excuses nothing, so it does not count.
func (t *trial) faultsOf(site int) (all []fault) {
	for _, f := range t.w.past {
		switch {
		case f.name == "reload", f.name == "set-windows", f.name == plannedRestart.name:
		case f.site == site, t.isHub(f.site), beginsEpoch(f):
			all = append(all, f)
		}
	}
	return all
}

// stopsOf returns the stops that concern a site, sorted by their beginning.
func (t *trial) stopsOf(site int) (all []stop) {
	for _, f := range t.faultsOf(site) {
		switch f.name {
		case "kill":
			all = append(all, stop{span: span{f.at, f.end()}, gateway: f.site})
		case "restart", "drain":
			all = append(all, stop{span: span{f.at, f.end()}, isClean: true, gateway: f.site})
		case "split-off":
			all = append(all, t.endsOfSplitMode(site, f)...)
		}
	}
	for _, m := range t.moves {
		if m.site == site {
			all = append(all, stop{span: span{m.at, m.at}, isMove: true, gateway: m.from})
		}
	}
	slices.SortStableFunc(all, func(a, b stop) int { return cmp.Compare(a.from, b.from) })
	return all
}

// endsOfSplitMode returns the stops of a fault that turns split mode off. The first lasts until the site has tried that
// setting, which it does again after a restart. A site can also return to that setting if it cannot confirm the next.
func (t *trial) endsOfSplitMode(site int, f fault) []stop {
	if t.Adoption != nil && !t.Adoption.Split {
		return nil
	}
	triedAt := f.at
	for _, at := range t.settingsTrials[site] {
		if at >= f.at && (at < f.end() || triedAt == f.at) {
			triedAt = at
		}
	}
	all := []stop{{span: span{f.at, t.recovered(site, triedAt)}, isClean: true, gateway: 1}}
	for _, at := range t.settingsReturns[site] {
		if at > triedAt {
			all = append(all, stop{span: span{at, t.recovered(site, at)}, isClean: true, gateway: 1})
		}
	}
	return all
}

// recovered returns when a pdu that was sent after a time had crossed a site's tunnel in each direction, or never.
func (t *trial) recovered(site int, after time.Duration) time.Duration {
	first := [2]time.Duration{never, never}
	for _, e := range t.events {
		if from := e.sender; from.Site == site && !from.isDirect && !e.isEnd() && e.began > after && e.ended != 0 {
			first[from.role] = min(first[from.role], e.ended)
		}
	}
	return max(first[clientRole], first[serverRole])
}

// lifetime returns the time from the client's SYN until the party has ended.
func (p *party) lifetime() span { return span{p.began, cmp.Or(p.endedAt, never)} }

// stops returns the stops that can have ended the party's connection.
func (p *party) stops() []stop {
	if p.accepted != 0 && p.usesPacketMode() {
		return nil
	}
	return slices.DeleteFunc(p.possibleStops(), func(s stop) bool {
		if p.accepted == 0 { // The site need not have known of the stop yet.
			s.to = p.recovered(p.Site, s.to)
		}
		isUnrelated := p.isDirect && s.gateway != p.Site
		return isUnrelated || !p.lifetime().overlaps(s.from, s.to)
	})
}

// meetsFault reports whether the gateways had not yet recovered from a matching fault during some part of a span.
func (a *attempt) meetsFault(during span, matches func(fault) bool) bool {
	return slices.ContainsFunc(a.faultsOf(a.Site), func(f fault) bool {
		return matches(f) && during.overlaps(f.at, a.recovered(a.Site, f.end()))
	})
}

func anyFault(fault) bool { return true }

// follows reports whether a fault of a kind had begun by the time that the attempt's server accepted it, if it did.
func (a *attempt) follows(kind string) bool {
	return slices.ContainsFunc(a.faultsOf(a.Site), func(f fault) bool { return f.name == kind && f.at <= cmp.Or(a.accepted, never) })
}

// meetsFailure reports whether the attempt's server was out of service before a time, and after the attempt began.
func (a *attempt) meetsFailure(until time.Duration) bool {
	return a.server.Failure != "" && a.server.At <= until && a.began <= a.server.End+lanLink.RTT()
}

// mayLackRoom reports whether a gateway without memory may have turned the attempt away.
func (a *attempt) mayLackRoom() bool { return a.accepted == 0 && a.follows("memory-limit") }

// mayHaveDroppedBytes reports whether the hub may have taken the attempt's server for dead. A simulated server that does
// not read drops small segments without closing its window, and the hub's socket cannot probe it meanwhile.
func (a *attempt) mayHaveDroppedBytes() bool {
	client, server := a.parties[clientRole], a.parties[serverRole]
	isAtRisk := a.Adoption != nil && a.isRelayed() && !a.isDirect && server.habits().Busy > 0 && client.habits().WriteGap > 0
	isResetLate := func(p *party) bool {
		return errors.Is(p.err, syscall.ECONNRESET) && p.endedAt-a.connected >= conncore.SilenceLimit
	}
	return isAtRisk && (isResetLate(server) || isResetLate(client))
}

// hasMissedHello reports whether the attempt's server may have closed it, because the link has held up its hello.
func (a *attempt) hasMissedHello() bool {
	return a.accepted == 0 && slices.ContainsFunc(a.server.helloTimeouts, func(at time.Duration) bool { return at > a.began })
}

// usesPacketMode reports whether the client's own SYN has reached the server. It does not count if the server has then
// accepted a gateway's SYN instead, because the mode changed before the client repeated it.
func (a *attempt) usesPacketMode() (isOwn bool) {
	for _, s := range a.syns {
		switch {
		case s.from.Port() != a.addrs[clientRole].Port() || s.to != a.addrs[serverRole]:
		case s.sequence == a.sequence:
			isOwn = true
		case s.from == a.addrs[clientRole] && !s.isBare && s.at <= a.accepted:
			isOwn = false
		}
	}
	return isOwn
}

// mayUsePacketMode is like usesPacketMode, and also covers the attempts of which a server sees no SYN.
func (a *attempt) mayUsePacketMode() bool {
	switch {
	case a.Adoption != nil: // The hosts' own packets cross the link only while the site has no rules.
		return a.usesPacketMode() || a.accepted == 0 && a.meetsInstallation(never)
	case a.usesUpstream(), a.accepted == 0:
		return a.follows("memory-limit") || a.follows("split-off")
	}
	return a.usesPacketMode()
}

// isSplit reports whether both ends of the attempt's connection are certainly those of split mode.
func (a *attempt) isSplit() bool {
	if a.Adoption != nil {
		return a.Adoption.Split && !a.isDirect && !a.usesPacketMode() && !a.follows("memory-limit") && !a.follows("split-off")
	}
	return !a.mayUsePacketMode()
}

// meetsInstallation reports whether a site has installed its rules for adoption after the attempt began, and by a time.
func (a *attempt) meetsInstallation(until time.Duration) bool {
	return slices.ContainsFunc(a.installations, func(at time.Duration) bool { return a.began <= at && at <= until })
}

// mayChangePath reports whether a gateway may have reset an adopted connection to move its device to another path or way.
// docs/reference/guarantees.md lists those resets under "Limits of adoption".
func (p *party) mayChangePath() bool {
	if p.Adoption == nil {
		return false
	}
	if p.meetsRelease() || p.mayRetryDecryption() {
		return true
	}
	life := p.lifetime()
	if p.isDirect {
		resetAt := gatewayReset(p.parties[clientRole].progress, p.parties[serverRole].progress)
		return p.w.isReturnDue(p.began, resetAt) || p.meetsInstallation(life.to)
	}
	isUnanswered := p.welcomed == 0 && (p.Link.Loss > 0 || p.meetsFault(life, anyFault))
	return isUnanswered || p.losesOnlyTunnel() || p.meetsInstallation(life.to) || p.mayBeDiscarded() || p.hasSlowEpoch()
}

// mayRetryDecryption reports whether the hub may have reset a connection that it had left encrypted, so that the device
// tries a cheaper way. The connection must have lasted for returnPause.
func (a *attempt) mayRetryDecryption() bool {
	if !a.isDecrypted() || !a.sharesTLSSession() {
		return false
	}
	return gatewayReset(a.parties[serverRole].progress, a.parties[clientRole].progress) >= a.began+returnPause
}

// meetsRelease reports whether a site without memory has given the party's server back to its host during the party's
// lifetime. docs/reference/guarantees.md lists the resets that follow under "Limits of adoption".
func (p *party) meetsRelease() bool {
	isShortage := func(f fault) bool { return f.name == "memory-limit" && f.site == p.Site }
	return slices.ContainsFunc(p.releases, func(r serverRelease) bool {
		return r.server == p.addrs[serverRole] && p.lifetime().overlaps(r.at, r.at) && p.meetsFault(span{r.at, r.at}, isShortage)
	})
}

// losesOnlyTunnel reports whether the party's connection has ended while the site had lost its tunnel, because of a
// fault that leaves the direct path alone.
func (p *party) losesOnlyTunnel() bool {
	end := p.endingSpan()
	isDown := slices.ContainsFunc(p.tunnelLosses[p.Site], func(at time.Duration) bool {
		return end.overlaps(at, p.recovered(p.Site, at))
	})
	return isDown && p.meetsFault(end, sparesDirectPath)
}

// endingSpan returns the time within which a site can have reset the party's connection. The client's TCP sees that at
// once, unless the client has left.
func (p *party) endingSpan() span {
	client := p.parties[clientRole]
	if client.conn == nil {
		return p.lifetime()
	}
	at := cmp.Or(client.progress.resetBeforeEnding(), client.progress.endingAt, client.endedAt)
	end := span{at - sec, max(at, p.lifetime().to)} // The site lets a client answer its last bytes first.
	if client.progress.resetBeforeEnding() != 0 {
		end.to = at
	}
	return end
}

// hasSlowEpoch reports whether a new epoch has taken so long that a client has connected directly meanwhile. On a slow
// link, the site cannot tell that from a blocked tunnel.
func (p *party) hasSlowEpoch() bool {
	return slices.ContainsFunc(p.attempts, func(other *attempt) bool {
		waited := span{other.began, other.accepted}
		return other.isDirect && other.server == p.server && p.lifetime().overlaps(waited.from, waited.to) && p.meetsFault(waited, beginsEpoch)
	})
}

func beginsEpoch(f fault) bool { return f.name == "split-off" || f.name == "set-heartbeat" }

// mayBeDiscarded reports whether the party's client has gone on directly during a fault of the link. The site then drops
// what this connection has waiting in a tunnel that is down.
func (p *party) mayBeDiscarded() bool {
	return slices.ContainsFunc(p.attempts, func(later *attempt) bool {
		isSuccessor := later.actor == p.actor && later.serial > p.serial && later.server == p.server
		return isSuccessor && later.isDirect && later.began <= p.lifetime().to &&
			p.meetsFault(span{later.began, later.accepted}, func(f fault) bool { return f.cuts })
	})
}

// sparesDirectPath reports whether a fault can interrupt the tunnel while the direct path works. A policer can drop all
// of the tunnel's large packets while it passes the smaller ones of the direct path.
func sparesDirectPath(f fault) bool {
	return f.process || f.blocks != "" || f.name == "address-change" || f.name == "policer"
}

// gatewayReset returns when a host has got a reset before either host had ended the connection, or zero.
func gatewayReset(own, other *sendProgress) time.Duration {
	resetAt := own.resetBeforeEnding()
	return onlyIf(resetAt != 0 && (other.resetBeforeEnding() != 0 || !other.hasEndedBy(resetAt)), resetAt)
}

// returnPause is how long docs/existing-fleet.md leaves a connection on a costlier way.
const returnPause = 3 * minute

// isReturnDue reports whether a site may reset a connection at a time, to return its device to the tunnel. The
// connection must have lasted for returnPause, and the hub must have been reachable lately.
func (w *world) isReturnDue(began, resetAt time.Duration) bool {
	const lately = 30 * sec
	cuts := []string{"kill", "restart", "blackout", string(hubCrashes), string(hubRestarts), string(coverageGap), string(tunnelBlocked)}
	isHubGone := slices.ContainsFunc(w.past, func(f fault) bool {
		return slices.Contains(cuts, f.name) && f.at+lately < resetAt && resetAt < f.end()
	})
	return resetAt >= began+returnPause && !isHubGone
}
