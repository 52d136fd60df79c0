//go:build linux

package simulate

import (
	"cmp"
	"slices"
	"time"

	"sheaf/tools/simulate/links"
)

// This file says how long the gateways may take. All bounds follow from the scenario, and from what the
// link has actually done to the packets. A run in which no packet is lost therefore gets no time for repairs.

const (
	// drainLimit is how long a gateway that stops may deliver what waits.
	drainLimit = 30 * sec
	// probePause is how long the gateways may take to try again after a short outage.
	probePause = 3 * sec
	// failoverLimit is how long a site may take to replace a hub that has failed.
	failoverLimit = 60 * sec
	// settingsRetry is how long a site keeps its previous settings if it has restarted while it was trying new ones.
	settingsRetry = 5 * minute
	// policerMemory is how long a gateway may keep to a policer's rate after its end.
	policerMemory = minute
)

// tcpHeaders is the size of a packet's IPv4 and TCP headers, with timestamps.
const tcpHeaders = 52

// An effect is what a disturbance may do to the connections that it meets.
type effect int

const (
	delays effect = iota
	closes        // They end after the waiting data has been delivered.
	breaks
)

// A disturbance is a time during which a site's traffic may stand still. It includes the time to recover.
type disturbance struct {
	from, to time.Duration
	effect   effect
	name     string
	gateway  int // gateway is the number of the one that has stopped.
	// restarted is when the gateway that has ended connections was replaced. Later connections are safe.
	restarted time.Duration
	isDrop    bool // isDrop is set if the cause is a lost packet, and not a fault.
}

// A span is the time from one moment to another.
type span struct{ from, to time.Duration }

func (s span) overlaps(from, to time.Duration) bool { return s.from <= to && from <= s.to }

func (d disturbance) overlaps(from, to time.Duration) bool {
	return span{d.from, d.to}.overlaps(from, to)
}

// A timeline has what has happened to one site.
type timeline struct {
	*trial
	site         int
	evidence     []*event        // evidence is empty while the trial runs.
	carried      []passage       // carried has the packets that the links have accepted so far.
	disturbances []disturbance   // They are sorted by their beginning.
	retries      []time.Duration // These are the times at which the site tries settings again, in order.
	// New connections may use packet mode during shortOfMemory and splitMayBeOff, and must do so during splitIsOff.
	shortOfMemory, splitMayBeOff, splitIsOff []span
}

// timelineOf returns the timeline of a site once the trial has ended.
func (t *trial) timelineOf(site int) *timeline {
	l := t.disturbancesOf(site, t.events)
	for _, f := range t.w.past {
		if f.name == "memory-limit" && (f.site == site || t.isHub(f.site)) { // A site remembers a hub's refusal for a minute.
			reported := l.resume(f.end(), l.latency()) + l.latency() + l.congestion(f.at, f.end())
			l.shortOfMemory = append(l.shortOfMemory, span{f.at, reported + minute})
		}
	}
	return l
}

// disturbancesOf returns a timeline with the disturbances so far. Each ends as soon as the evidence shows that it has.
func (t *trial) disturbancesOf(site int, evidence []*event) *timeline {
	l := &timeline{trial: t, site: site, evidence: evidence}
	var past []fault
	var drops []drop
	var moves []move
	t.w.locked(func() { past, drops, l.carried = slices.Clone(t.w.past), slices.Clone(t.drops), t.passages })
	t.locked(func() {
		moves = slices.Clone(t.moves)
		for _, f := range t.fallbacks {
			if f.site == site {
				l.retries = append(l.retries, f.at+settingsRetry)
			}
		}
	})
	slices.SortFunc(past, func(a, b fault) int { return cmp.Compare(a.at, b.at) })
	l.addDrops(drops)
	for _, f := range past {
		if f.site == site || t.isHub(f.site) {
			l.addFault(f, past, l.usesHub(f, moves))
		}
	}
	for _, m := range moves {
		if m.site == site {
			l.add(disturbance{from: m.at, to: m.at + l.reconnectTime(), effect: breaks, name: "move", gateway: m.from, restarted: m.at})
		}
	}
	for _, f := range past {
		l.addSetting(f)
	}
	return l
}

func (l *timeline) add(d disturbance) {
	l.disturbances = append(l.disturbances, d)
	slices.SortStableFunc(l.disturbances, func(a, b disturbance) int { return cmp.Compare(a.from, b.from) })
}

// latency is how long anything may take on a link that is neither busy nor disturbed.
func (t *trial) latency() time.Duration {
	return 500*ms + 4*t.Link.RTT() + t.Link.TransmissionTime(linkMTU)
}

// reconnectTime is how long the gateways may take to carry traffic again once they have a path.
func (t *trial) reconnectTime() time.Duration {
	return probePause + 10*t.Link.RTT() + t.Link.TransmissionTime(10e3)
}

// addDrops allows a few round trips, with the queue that the link then had, for the repair of each loss. If the repair is lost too, its timer doubles.
func (l *timeline) addDrops(drops []drop) {
	var previous time.Duration
	for _, drop := range drops {
		if drop.site != l.site {
			continue
		}
		repair := sec + 5*l.Link.RTT() + 2*l.occupancy(l.carried, drop.at, drop.at)
		switch {
		case drop.isHandshake: // Its timeout is a multiple of the time that the first flights have taken.
			repair += 2 * l.reconnectTime()
		case drop.segment != segmentID{}:
			repair = max(repair, l.repaired(drop.segment)-drop.at)
		}
		recovered := l.recovered(drop.at)
		if n := len(l.disturbances); n > 0 && drop.at < l.disturbances[n-1].to {
			d := &l.disturbances[n-1]
			d.to = max(d.to, min(drop.at+repair+2*(drop.at-previous), recovered))
		} else {
			l.disturbances = append(l.disturbances, disturbance{from: drop.at, to: min(drop.at+repair, recovered), name: "loss", isDrop: true})
		}
		previous = drop.at
	}
}

// repaired returns when the kernel's repetition of a lost segment arrived. If that took so long that the gateways gave
// the connection up, it returns by when they had a new one.
func (l *timeline) repaired(id segmentID) (at time.Duration) {
	l.w.locked(func() { at = cmp.Or(l.segments[id], l.resets[id.connection()]+l.reconnectTime()) })
	return at
}

// recovered returns when a pdu that was sent after a time had crossed in each direction, or never. A lane is
// ordered, so nothing from before that time can still wait for a repair.
func (l *timeline) recovered(after time.Duration) time.Duration {
	first := [2]time.Duration{never, never}
	for _, e := range l.evidence {
		if from := e.sender; from.Site == l.site && !e.isEnd() && e.began > after && e.ended != 0 {
			first[from.role] = min(first[from.role], e.ended)
		}
	}
	return max(first[clientRole], first[serverRole])
}

// addFault adds a fault of the site or a hub. The faults before it have been added.
func (l *timeline) addFault(f fault, all []fault, isInUse bool) {
	d := disturbance{from: f.at, to: f.end(), name: f.name, gateway: f.site, restarted: f.end()}
	switch f.name {
	case "reordering", "jitter":
		l.add(d)
		return
	case "datagrams-blocked", "datagrams-mangled":
	case "heavy-loss":
		d.to += f.length // A handshake that survives it has backed off for as long.
	case "address-change":
		d.to = l.idleUntil(f.at)
	case "udp-blocked", "tcp-blocked":
		d.to = f.at + 30*sec
	case "kill":
		d.effect = breaks
	case "restart", "drain":
		d.effect = closes
	default:
		if !f.cuts {
			return
		}
	}
	// The pause between probes grows with the length of an outage, which may have begun with an earlier fault.
	outageBegan, answerTime := f.at, l.Link.RTT()+l.Link.TransmissionTime(2*linkMTU)
	for _, earlier := range slices.Backward(l.disturbances) {
		if earlier.from <= outageBegan && outageBegan <= earlier.to && !earlier.isDrop {
			outageBegan = earlier.from
			answerTime += onlyIf(earlier.name == stall.name, earlier.restarted-earlier.from)
		}
	}
	d.to += l.reconnectTime() + max((d.to-outageBegan)/4-probePause, 0)
	if outageBegan < f.at { // The fault may have interrupted a handshake, whose timeout depends on its first answer.
		answerTime += onlyIf(f.kind == stall, f.length)
		timeout := max(24*answerTime, 5*sec)
		// A handshake that outlasts the fault repeats its packets after a backoff, and their answer restarts the timeout.
		timeout += onlyIf(f.length < timeout, 2*f.length)
		d.to = max(d.to, f.at+min(timeout, 3*minute)+l.reconnectTime())
	}
	if slices.Contains(l.Carriers, "tls") {
		d.to = max(d.to, min(f.end()+2*l.recentStall(f.at), l.recovered(f.end())))
	}
	isAlone := !slices.ContainsFunc(all, func(o fault) bool { return o != f && o.at < d.to && f.at < o.end()+failoverLimit })
	if l.isHub(f.site) && l.SpareHub && isAlone {
		d.to = min(d.to, f.at+failoverLimit+l.reconnectTime())
	}
	if d.effect == delays && !slices.Contains(l.Carriers, "tls") { // A handshake from the outage may still replace a TCP connection.
		d.to = min(d.to, l.recovered(f.end()))
	}
	switch {
	case f.site == l.site || isInUse:
		l.add(d)
	case !isAlone: // The site may have needed that hub.
		d.effect = delays
		l.add(d)
	}
}

// idleUntil returns when a client next sends after a time, but at most idleLimit later. Without evidence it returns that
// time itself. A site learns of a new NAT mapping only by sending.
func (l *timeline) idleUntil(from time.Duration) time.Duration {
	const idleLimit = 200 * sec
	for _, e := range l.evidence {
		if e.sender.Site == l.site && e.sender.role == clientRole && e.began >= from {
			return min(e.began, from+idleLimit)
		}
	}
	return from
}

// recentStall returns the length of a stall that has ended within a minute before a time, or zero. TCP takes a stall for
// a round trip, so its timeout is up to twice as long until enough new samples have arrived.
func (l *timeline) recentStall(at time.Duration) (length time.Duration) {
	for _, d := range l.meets(at-minute, at, delays) {
		if d.name == stall.name && d.restarted <= at {
			length = max(length, d.restarted-d.from)
		}
	}
	return length
}

// usesHub reports whether a fault has hit a hub while the site used it.
func (l *timeline) usesHub(f fault, moves []move) (uses bool) {
	l.locked(func() { uses = !l.SpareHub || l.hubOf[l.site] == nil || l.hubOf[l.site].number == f.site })
	for _, m := range slices.Backward(moves) {
		if m.site == l.site && m.at >= f.at {
			uses = m.from == f.site || uses && m.at <= f.end()
		}
	}
	return uses
}

// addSetting adds the new epochs that a change of the settings causes, once it has reached the site.
func (l *timeline) addSetting(f fault) {
	if f.name != "split-off" && f.name != "set-heartbeat" {
		return
	}
	on := disturbance{from: f.at, to: l.applied(f.at), name: f.name, gateway: 1, restarted: never}
	off := disturbance{from: f.end(), to: l.applied(f.end()), name: "end of " + f.name}
	if f.name == "split-off" {
		on.effect = closes
	}
	lastOn, lastOff := l.retried(on), l.retried(off)
	if f.name == "split-off" {
		l.splitMayBeOff, l.splitIsOff = append(l.splitMayBeOff, span{on.from, lastOff.to}), append(l.splitIsOff, span{lastOn.to, off.from})
	}
	l.add(on)
	l.add(off)
	if lastOn != on && lastOn.from <= off.to { // Otherwise newer settings have replaced these.
		l.add(lastOn)
	}
	if lastOff != off {
		l.add(lastOff)
	}
}

// applied returns by when the site uses the settings that it gets or tries from a time on.
func (l *timeline) applied(at time.Duration) time.Duration {
	return l.resume(at, l.latency()) + l.latency() + l.reconnectTime()
}

// retried moves a change of the settings to their last trial, if restarts of the site have interrupted the others.
func (l *timeline) retried(d disturbance) disturbance {
	changed := d.from
	for _, retry := range l.retries {
		if restart := retry - settingsRetry; changed <= restart && restart <= l.resume(d.to, 0) {
			d.from, d.to = retry, l.applied(retry)
		}
	}
	return d
}

// resume returns when the disturbances are over that meet something which begins at a time and takes so long.
func (l *timeline) resume(at, takes time.Duration) time.Duration {
	for _, d := range l.disturbances {
		if d.from <= at+takes && d.to > at {
			at = d.to
		}
	}
	return at
}

// resumeTCP is like resume for a TCP connection that crosses the link. Its timeout has doubled meanwhile.
func (l *timeline) resumeTCP(at, takes time.Duration) time.Duration {
	var began, ended time.Duration // These are the times of a row of disturbances.
	for _, d := range l.disturbances {
		if d.from > 2*ended-began+takes {
			began = d.from
		}
		ended = max(ended, d.to)
		if d.from <= at+takes {
			at = max(at, 2*ended-began)
		}
	}
	return at
}

// meets returns the disturbances between two times that have at least the given effect.
func (l *timeline) meets(from, to time.Duration, least effect) (all []disturbance) {
	for _, d := range l.disturbances {
		if d.effect >= least && d.overlaps(from, to) {
			all = append(all, d)
		}
	}
	return all
}

func (l *timeline) isDisturbed(from, to time.Duration) bool {
	return len(l.meets(from, to, delays)) > 0
}

// backlog returns the bytes of the site's pdus that were under way between two times.
func (l *timeline) backlog(from, to time.Duration) (bytes int) {
	for _, e := range l.underWay(from, to) {
		bytes += e.size
	}
	return bytes
}

// underWay returns the site's events that were under way between two times.
func (l *timeline) underWay(from, to time.Duration) (all []*event) {
	for _, e := range l.events {
		until := e.until() + onlyIf(e.ended == 0, l.Link.TransmissionTime(maxClients*socketBuffer)) // Lost pdus may have crossed.
		if e.sender.Site == l.site && e.began <= to && from <= until {
			all = append(all, e)
		}
	}
	return all
}

// congestion returns how long the pdus that were under way between two times may occupy the link.
func (l *timeline) congestion(from, to time.Duration) time.Duration {
	transmission, roundTrips := l.demand(from, to)
	return transmission + roundTrips
}

// demand returns the two parts of the congestion: the time to transmit the pdus, and that to open windows for them.
func (l *timeline) demand(from, to time.Duration) (transmission, roundTrips time.Duration) {
	const perRoundTrip = 8000      // This is the least that a connection's credit and a congestion window allow.
	const headers = 2 * tcpHeaders // A short pdu may have a packet and an ACK to itself, as it does over plain TCP.
	var bytes, onLink int
	for _, e := range l.underWay(from, to) {
		if e.size > 0 {
			bytes += e.size
			onLink += max(e.size*3/2, e.size+headers)
		}
	}
	return l.Link.TransmissionTime(onLink), time.Duration(bytes/perRoundTrip) * l.Link.RTT()
}

// occupancy returns how long the link has taken to transmit those of the packets that were on it between two times.
func (l *timeline) occupancy(packets []passage, from, to time.Duration) time.Duration {
	var bytes int
	for _, p := range packets {
		if p.site == l.site && p.overlaps(from, to) {
			bytes += p.size
		}
	}
	return l.Link.TransmissionTime(bytes)
}

// duplication returns how long the duplicates that were under way between two times have occupied the link. If a
// burst outlasts TCP's timeout on a slow link, TCP sends it again, and later data or its ACKs queue behind the copies.
func (l *timeline) duplication(from, to time.Duration) time.Duration {
	return l.occupancy(l.duplicates, from, to)
}

// policerAt returns a policer that has dropped a packet by a time and may still be remembered, and the time of its
// first drop. Without such a policer, the link has no rate limit.
func (l *timeline) policerAt(at time.Duration) (policer links.Link, firstDrop time.Duration) {
	for _, f := range l.Faults {
		end := f.At + f.Length
		first := slices.IndexFunc(l.drops, func(d drop) bool { return d.site == l.site && f.At <= d.at && d.at <= min(at, end) })
		if f.Kind == "policer" && at <= end+policerMemory && first >= 0 {
			return links.Link{Rate: f.Rate}, l.drops[first].at
		}
	}
	return links.Link{}, 0
}

// window returns the longest time for which a gateway may hold an event.
func (l *timeline) window(e *event) (longest time.Duration) {
	all := []windowSpec{l.Windows}
	for _, f := range l.Faults {
		if f.Kind != "set-windows" || f.At > e.until() {
			continue
		}
		undone := l.retried(disturbance{from: f.At + f.Length, to: l.applied(f.At + f.Length)}).from
		if e.began <= l.resume(undone, l.latency())+l.latency()+l.congestion(f.At, e.began) {
			all = append(all, f.Windows)
		}
	}
	for _, w := range all {
		longest = max(longest, onlyIf(e.category == unconfirmed, w.Window), onlyIf(e.category == confirmed, w.Confirm))
	}
	return longest
}

// deadline returns by when something must have crossed that was due at from. It was under way until to.
// It may wait for other pdus only for as long as the link has really been busy, and that counts only up to twice their need.
func (l *timeline) deadline(a *attempt, from, to time.Duration) time.Duration {
	transmission, roundTrips := l.demand(from, to)
	takes := l.latency() + roundTrips + min(2*transmission+l.duplication(from, to), l.occupancy(l.carried, from, to))
	policer, _ := l.policerAt(from)
	takes += policer.TransmissionTime(l.backlog(from, to))
	if l.mayUsePacketMode(a) {
		return l.resumeTCP(from, takes) + takes
	}
	return l.resume(from, takes) + takes
}

// usesPacketMode reports whether the client's own SYN has reached the server. It does not count if the server has then
// accepted a gateway's SYN instead, because the mode changed before the client repeated it.
func (t *trial) usesPacketMode(a *attempt) (isOwn bool) {
	for _, s := range t.syns {
		switch {
		case s.from != a.addrs[clientRole]:
		case s.sequence == a.sequence:
			isOwn = true
		case s.to == a.addrs[serverRole] && !s.isBare && s.at <= a.accepted:
			isOwn = false
		}
	}
	return isOwn
}

// mayUsePacketMode is like usesPacketMode, and also covers the attempts of which a server sees no SYN.
func (l *timeline) mayUsePacketMode(a *attempt) bool {
	if a.usesUpstream() || a.accepted == 0 {
		return l.permitsPacketMode(a)
	}
	return l.usesPacketMode(a)
}

func (l *timeline) permitsPacketMode(a *attempt) bool {
	return l.lacksMemory(a) || slices.ContainsFunc(l.splitMayBeOff, a.dialsDuring)
}

// lacksMemory reports whether an attempt may have met a gateway without room, or a site that still thinks so.
func (l *timeline) lacksMemory(a *attempt) bool {
	return l.isShortOfMemory(a.began, cmp.Or(a.accepted, a.parties[clientRole].endedAt+l.latency()))
}

func (l *timeline) isShortOfMemory(from, to time.Duration) bool {
	return slices.ContainsFunc(l.shortOfMemory, func(s span) bool { return s.overlaps(from, to) })
}

func (a *attempt) dialsDuring(s span) bool {
	return s.overlaps(a.began, cmp.Or(a.connected, a.parties[clientRole].endedAt))
}
