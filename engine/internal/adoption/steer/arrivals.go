package steer

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/internal/host/hostconns"
)

// This file notices that a subnet's packets do not reach the gateway, as happens behind a firewall that does not
// forward them to the tunnel. The kernel says when it last tried to forward such a packet, so a device that sends
// nothing is no evidence.
//
// A subnet is watched only until its first connection has come through, so that a device that the firewall bars from
// every path does not count against the others. A site that cannot read its firewall also watches some of the devices
// that have had a connection on either path, because the rules may change or may cover only a part of the subnet.

const (
	// Packets count as dropped once minDrops polls have found that some were sent, and none has arrived since.
	minDrops = 2
	// A watch is polled every alertInterval for alertTime after it began or found a drop, and every pollInterval otherwise.
	alertInterval, alertTime = time.Second, 30 * time.Second
	// maxWatchedDevices bounds the watches of single devices for each server. A further device takes the place of one
	// that has been silent for idleTimeout.
	maxWatchedDevices = 32
	// If the kernel cannot watch packets and the firewall cannot be read, the only evidence is that no device has
	// connected for comebackTime after one was awake to be reset.
	comebackTime = 30 * time.Second
)

// A watchState says how far a watch has got.
type watchState uint8

const (
	watchPolling watchState = iota
	watchAsking             // Packets were dropped, and the witnesses have been sent a keepalive.
	watchPassed             // The subnet's devices come through, so the kernel no longer watches it.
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
	// arrivedAt is when one last did, and resetAt when one was first answered with a reset.
	arrivedAt, resetAt time.Duration
}

// noteArrival records a client's packet, and whether it is answered with a reset. The caller holds mu.
func (s *server) noteArrival(now time.Duration, client netip.Addr, isReset bool) {
	for _, w := range s.watches {
		if !w.prefix.Contains(client) {
			continue
		}
		w.hasArrived, w.arrivedAt = true, now
		if isReset && w.resetAt == 0 {
			w.resetAt = now
		}
	}
}

// noteNewcomer records a client whose SYN has come through. The caller holds mu.
func (s *server) noteNewcomer(client netip.Addr) {
	if len(s.watches) > 0 && len(s.newcomers) < maxWatchedDevices && !slices.Contains(s.newcomers, client) {
		s.newcomers = append(s.newcomers, client)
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
			s.strandSourcesOf(v, w.prefix)
			return now
		}
		if w.state != watchPassed {
			deadline = min(deadline, w.pollAt)
		}
	}
	return deadline
}

func (s *Site) strandSourcesOf(v *server, lost netip.Prefix) {
	for _, source := range v.applied.Sources {
		if source.Overlaps(lost) && slices.Contains(v.plan.Sources, source) {
			s.strand(v, source, fmt.Errorf("packets from %v do not reach the gateway, so the site's firewall probably does not forward them to the tunnel", source))
		}
	}
}

// updateWatches makes the watches follow the host's rules, and the devices that have had a connection.
func (s *Site) updateWatches(now time.Duration, v *server) {
	var subnets []netip.Prefix
	if v.phase.carries() {
		subnets = slices.DeleteFunc(slices.Clone(v.applied.Sources), s.isOwnAddress)
		subnets = slices.DeleteFunc(subnets, v.isOverridden)
	}
	isUnread := s.cfg.IsFirewallUnread()

	v.mu.Lock()
	before := slices.Clone(v.watches)
	v.watches = slices.DeleteFunc(v.watches, func(w *watch) bool {
		if w.isDevice {
			return !isUnread || !contains(subnets, w.prefix.Addr())
		}
		return !slices.Contains(subnets, w.prefix)
	})
	for _, subnet := range subnets {
		if !slices.ContainsFunc(v.watches, func(w *watch) bool { return w.prefix == subnet && !w.isDevice }) {
			v.watches = append(v.watches, &watch{prefix: subnet, alertUntil: now + alertTime})
		}
	}
	newcomers := v.newcomers
	v.newcomers = nil
	known := slices.Clone(newcomers)
	for _, c := range v.stale[:min(len(v.stale), maxWatchedDevices)] {
		known = append(known, c.Client.Addr())
	}
	for _, client := range known {
		if isUnread && contains(subnets, client) && !s.cfg.IsOwn(client) {
			v.watchDevice(now, client)
		}
	}
	v.mu.Unlock()

	for _, w := range before {
		if !slices.Contains(v.watches, w) {
			s.endWatch(v, w)
		}
	}
	for _, client := range newcomers {
		s.credit(v, client)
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

// credit ends the watch of the subnet from which a SYN has come through. One from the gateway's own address may be
// any device's after NAT, so it only takes back the drops.
func (s *Site) credit(v *server, client netip.Addr) {
	for _, w := range v.watches {
		switch {
		case w.state == watchPassed:
		case s.cfg.IsOwn(client):
			w.state, w.drops = watchPolling, 0
		case !w.isDevice && w.prefix.Contains(client):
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

// poll asks the kernel about a watch, and reports whether its packets are lost.
func (s *Site) poll(now time.Duration, v *server, w *watch) (isLost bool) {
	forwarded, err := s.cfg.Forwards.LastForwarded(w.prefix, v.address)
	v.mu.Lock()
	hasArrived, resetAt := w.hasArrived, w.resetAt
	w.hasArrived = false
	v.mu.Unlock()
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		isLost = !w.isDevice && resetAt != 0 && now-resetAt >= comebackTime && s.cfg.IsFirewallUnread()
	case hasArrived:
		w.state, w.drops = watchPolling, 0
	case w.state == watchAsking:
		isLost = true
	case forwarded != 0 && forwarded != w.forwarded:
		w.drops, w.alertUntil = w.drops+1, now+alertTime
		v.overridesAt = now // The cause may be a new policy rule instead of the firewall.
	}
	if err == nil {
		w.forwarded = forwarded
	}
	w.pollAt = w.nextPoll(now)
	if isLost && s.isMasqueraded(v, w.prefix) {
		s.endWatch(v, w)
		return false
	}
	if w.state == watchPolling && w.drops >= minDrops {
		s.askWitnesses(v, w)
	}
	return isLost
}

// nextPoll returns a multiple of the interval, so that all watches share their steps.
func (w *watch) nextPoll(now time.Duration) time.Duration {
	interval := pollInterval
	if now < w.alertUntil {
		interval = alertInterval
	}
	return now.Truncate(interval) + interval
}

// askWitnesses gives the connections of a watch the time to show that they work.
func (s *Site) askWitnesses(v *server, w *watch) {
	s.cfg.Probe() // The packets may be waiting for a gateway that is stuck.
	v.mu.Lock()
	keepalives := v.keepalives(w.prefix)
	v.mu.Unlock()
	for _, packet := range keepalives {
		s.cfg.ToClient(packet)
	}
	w.state, w.pollAt = watchAsking, s.now()+witnessTime
}

// isMasqueraded reports whether a connection from a prefix has come through with the gateway's tunnel address.
func (s *Site) isMasqueraded(v *server, from netip.Prefix) (found bool) {
	if s.cfg.Conns == nil {
		return false
	}
	s.cfg.Conns.List(func(c hostconns.Conn) {
		translated := netip.PrefixFrom(c.Translated.Addr(), c.Translated.Addr().BitLen())
		found = found || c.Server == v.address && from.Contains(c.Client.Addr()) && slices.Contains(v.applied.Sources, translated)
	})
	return found
}
