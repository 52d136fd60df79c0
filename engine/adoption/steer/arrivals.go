package steer

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// This file detects that a subnet's packets do not reach the gateway, as happens behind a firewall that
// does not forward them to the tunnel. The kernel reports when it last tried to forward such a packet,
// so a device that sends nothing is not mistaken for a blocked one. Package hostconns gets that time from entries
// that appear in "ip xfrm policy". The entries only count packets, and expire within 10 minutes if the gateway crashes.
//
// A subnet is watched only until its first connection has reached the gateway,
// so that a device that the firewall blocks on every path does not count against the other devices.
// A site that cannot read its firewall also watches some of the devices that have had a connection on either path,
// because the rules may change or may cover only a part of the subnet.

const (
	// Packets count as dropped once minDrops polls have found that some were sent, and none has arrived since.
	minDrops = 2
	// A watch is polled every alertInterval for alertTime after it began or found a drop,
	// and every pollInterval otherwise.
	alertInterval = time.Second
	alertTime     = 30 * time.Second
	// maxWatchedDevices bounds the watches of single devices for each server. A further device takes the place of one
	// that has been silent for idleTimeout.
	maxWatchedDevices = 32
	// If the kernel cannot watch packets and the firewall cannot be read, a subnet counts as blocked only if the
	// gateway has reset one of its devices, and no device has connected within reconnectTime of that reset.
	reconnectTime = 30 * time.Second
)

// A watchState says how far a watch has got.
type watchState uint8

const (
	watchPolling watchState = iota
	watchAsking             // Packets were dropped, and the watched connections have been sent keepalives.
	watchPassed             // The subnet's packets reach the gateway, so the kernel no longer watches them.
)

// A watch compares the packets that a subnet or a device has sent to a server with those that have arrived.
type watch struct {
	prefix   netip.Prefix
	isDevice bool

	// The site's lock guards this group.
	state watchState
	// forwarded is the kernel's time of the last packet, as of the last poll. The next poll is at pollAt.
	forwarded  int64
	pollAt     time.Duration
	drops      int
	alertUntil time.Duration

	// The server's lock guards this group. hasArrived is set if a packet has arrived since the last poll.
	hasArrived bool
	// arrivedAt is when a packet last arrived. resetAt is when the gateway first answered a packet with a reset.
	arrivedAt, resetAt time.Duration
}

func (w *watch) covers(client netip.AddrPort) bool { return w.prefix.Contains(client.Addr()) }

// noteArrival records a client's packet, and whether it is answered with a reset. The packets of guests and of
// this host are not forwarded, so they prove nothing about their subnet. The caller holds mu.
func (s *server) noteArrival(now time.Duration, client netip.Addr, isReset bool) {
	for _, w := range s.watches {
		if !w.prefix.Contains(client) || s.guests.Has(client) || s.isOwn(client) {
			continue
		}
		w.hasArrived = true
		w.arrivedAt = now
		if isReset && w.resetAt == 0 {
			w.resetAt = now
		}
	}
}

// noteNewClient records a client whose SYN has reached the gateway. The caller holds mu.
func (s *server) noteNewClient(client netip.AddrPort) {
	hasSameAddress := func(other netip.AddrPort) bool { return other.Addr() == client.Addr() }
	if len(s.watches) > 0 && len(s.newClients) < maxWatchedDevices && !slices.ContainsFunc(s.newClients, hasSameAddress) {
		s.newClients = append(s.newClients, client)
	}
}

// checkArrivals stops steering a subnet whose packets do not reach the gateway. It returns when it must be called
// again. The caller holds the site's lock.
func (s *Site) checkArrivals(now time.Duration, v *server) (deadline time.Duration) {
	if s.cfg.Forwards == nil {
		return never
	}
	s.updateWatches(now, v)
	deadline = never
	for _, w := range v.watches {
		if w.state != watchPassed && now >= w.pollAt && s.poll(now, v, w) {
			s.suspendSourcesOf(v, w.prefix)
			return now
		}
		if w.state != watchPassed {
			deadline = min(deadline, w.pollAt)
		}
	}
	return deadline
}

func (s *Site) suspendSourcesOf(v *server, lost netip.Prefix) {
	for _, source := range v.guests.omit(v.applied.Sources) {
		if source.Overlaps(lost) && slices.Contains(v.plan.Sources, source) {
			s.suspend(v, source, fmt.Errorf(
				"packets from %v do not reach the gateway, so the site's firewall probably does not forward them to the tunnel",
				source))
		}
	}
}

// updateWatches adds and removes watches, so that they match the steered subnets and the
// devices that have had a connection.
func (s *Site) updateWatches(now time.Duration, v *server) {
	// Only forwarded packets can be watched. That leaves out guests and this host itself. The packets of a subnet that
	// another program's rule diverts are not expected to arrive.
	var subnets []netip.Prefix
	if v.phase.carries() {
		subnets = slices.DeleteFunc(v.guests.omit(v.applied.Sources), s.isOwnAddress)
		subnets = slices.DeleteFunc(subnets, v.isOverridden)
	}
	isUnread := s.cfg.IsFirewallUnread()

	v.mu.Lock()
	before := slices.Clone(v.watches)
	// Single devices are watched only while the firewall cannot be read, and while their subnet is steered.
	v.watches = slices.DeleteFunc(v.watches, func(w *watch) bool {
		if w.isDevice {
			return !isUnread || !contains(subnets, w.prefix.Addr())
		}
		return !slices.Contains(subnets, w.prefix)
	})
	// A subnet's watch stays in the list after it has passed, so that it does not begin again.
	for _, subnet := range subnets {
		if !slices.ContainsFunc(v.watches, func(w *watch) bool { return w.prefix == subnet && !w.isDevice }) {
			v.watches = append(v.watches, &watch{prefix: subnet, alertUntil: now + alertTime})
		}
	}

	// A device is worth watching if it has had a connection: a new one in the tunnel, or one that must be prompted.
	newClients := v.newClients
	v.newClients = nil
	var known []netip.Addr
	for _, client := range newClients {
		known = append(known, client.Addr())
	}
	for _, c := range v.stale[:min(len(v.stale), maxWatchedDevices)] {
		known = append(known, c.Client.Addr())
	}
	for _, client := range known {
		if isUnread && contains(subnets, client) && !s.cfg.IsOwn(client) && !v.guests.Has(client) {
			v.watchDevice(now, client)
		}
	}
	v.mu.Unlock()

	// These calls reach the kernel, so they must not hold the lock that the packet path takes.
	for _, w := range before {
		if !slices.Contains(v.watches, w) {
			s.endWatch(v, w)
		}
	}
	for _, client := range newClients {
		s.confirmArrival(v, client)
	}
}

func (s *Site) isOwnAddress(p netip.Prefix) bool { return p.IsSingleIP() && s.cfg.IsOwn(p.Addr()) }

// watchDevice begins to watch a client, if there is room. The caller holds both locks.
func (s *server) watchDevice(now time.Duration, client netip.Addr) {
	devices := slices.DeleteFunc(slices.Clone(s.watches), func(w *watch) bool { return !w.isDevice })
	if slices.ContainsFunc(devices, func(w *watch) bool { return w.prefix.Addr() == client }) {
		return
	}
	if len(devices) == maxWatchedDevices {
		oldest := slices.MinFunc(devices, func(a, b *watch) int { return cmp.Compare(a.arrivedAt, b.arrivedAt) })
		if now-oldest.arrivedAt < idleTimeout {
			return
		}
		s.watches = slices.DeleteFunc(s.watches, func(w *watch) bool { return w == oldest })
	}
	prefix := netip.PrefixFrom(client, client.BitLen())
	s.watches = append(s.watches, &watch{prefix: prefix, isDevice: true, arrivedAt: now, alertUntil: now + alertTime})
}

// confirmArrival ends the watch of the subnet from which a SYN has reached the gateway. A SYN from the gateway's
// own address may be any device's SYN after NAT, so such a SYN is traced. If that fails, it clears all counts of drops.
func (s *Site) confirmArrival(v *server, client netip.AddrPort) {
	isOwn := s.cfg.IsOwn(client.Addr())
	if isOwn && s.traceSYN(v, client) {
		return
	}
	for _, w := range v.watches {
		switch {
		case w.state == watchPassed:
		case isOwn:
			w.state = watchPolling
			w.drops = 0
		case !w.isDevice && w.prefix.Contains(client.Addr()):
			s.endWatch(v, w)
		}
	}
}

func (s *Site) endWatch(v *server, w *watch) {
	if w.state != watchPassed {
		w.state = watchPassed
		s.cfg.Forwards.Unwatch(w.prefix, v.address)
	}
}

// poll reads the kernel's state for a watch, and reports whether the watched packets are being dropped.
func (s *Site) poll(now time.Duration, v *server, w *watch) (isLost bool) {
	forwarded, err := s.cfg.Forwards.LastForwarded(w.prefix, v.address)
	v.mu.Lock()
	hasArrived := w.hasArrived
	resetAt := w.resetAt
	w.hasArrived = false
	v.mu.Unlock()
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		isLost = !w.isDevice && resetAt != 0 && now-resetAt >= reconnectTime && s.cfg.IsFirewallUnread()
	case hasArrived, slices.ContainsFunc(v.exempt.deferred, w.covers): // The kernel also counts the exempt packets.
		w.state = watchPolling
		w.drops = 0
	case w.state == watchAsking:
		// Not even an answer to the keepalives has arrived.
		isLost = true
	case forwarded != 0 && forwarded != w.forwarded:
		w.drops++
		w.alertUntil = now + alertTime
		v.overridesAt = now // The cause may be a new policy rule instead of the firewall.
	}
	if err == nil {
		w.forwarded = forwarded
	}
	w.pollAt = w.nextPoll(now)
	if isLost || (w.drops > 0 && v.hasNewOwnSYN) {
		s.findMasqueraded(v)
	}
	if w.state == watchPassed {
		return false
	}
	if w.state == watchPolling && w.drops >= minDrops {
		s.sendKeepalives(v, w)
	}
	return isLost
}

// nextPoll returns the time of the next poll. The time is a multiple of the interval,
// so that one step polls all watches.
func (w *watch) nextPoll(now time.Duration) time.Duration {
	interval := pollInterval
	if now < w.alertUntil {
		interval = alertInterval
	}
	return now.Truncate(interval) + interval
}

// sendKeepalives sends TCP keepalives to the clients that a watch covers, and gives them keepaliveTimeout to answer.
func (s *Site) sendKeepalives(v *server, w *watch) {
	s.cfg.Probe() // The packets may be waiting for a gateway that is stuck.
	v.mu.Lock()
	keepalives := v.keepalives(w.prefix)
	v.mu.Unlock()
	for _, packet := range keepalives {
		s.cfg.ToClient(packet)
	}
	w.state = watchAsking
	w.pollAt = s.now() + keepaliveTimeout
}
