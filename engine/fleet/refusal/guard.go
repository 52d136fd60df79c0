// Package refusal keeps unreachable routes for subnets that belong to no peer, but whose packets
// must not follow the host's default route unencrypted:
//
//   - A subnet that was removed, for a day. A broker keeps sending to its former clients until
//     their connections time out.
//   - The enrolment pool, while it is configured.
//   - Each map range of an invitation, until the operator releases it.
//
// A file records these and the subnets in use, so that a gateway also notices what was removed
// while it was stopped. A subnet inside one that is in use gets no unreachable route, because the
// longer prefix would take packets away from the tunnel.
//
// The file also has a site's adopted servers with private addresses (servers.go), which package steer blocks.
//
// A removed default route is released at once, because holding it would cut the host off. For the same reason, a site
// that takes its settings from a hub releases a removed route at once if the route lies inside the site's own LAN.
// At its start, such a site also releases a subnet that it would decline as a route, unless a peer has had that subnet.
package refusal

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/prefixtable"
	"sheaf/internal/base/versioned"
)

const (
	// holdTime is how long a removed subnet is refused. It exceeds the longest MQTT keepalive, which
	// is 18 hours, and TCP's timeouts.
	holdTime = 24 * time.Hour
	// maxUnused limits the subnets that are remembered although they are not in use. Beyond it,
	// those that would expire first are released early.
	maxUnused = 1 << 18
	// defaultBits is the length below which a prefix counts as a default route or a part of one.
	defaultBits = 3
)

// IsDefault reports whether p is a default route or a part of one. Such a prefix is released as soon
// as it is removed, because refusing it would cut the host off from the Internet.
func IsDefault(p netip.Prefix) bool { return p.Bits() < defaultBits }

// Kernel installs and deletes unreachable routes.
type Kernel interface {
	Refuse(netip.Prefix) error
	Release(netip.Prefix) error
}

// A Guard decides which subnets are refused. It is safe for concurrent use. A nil Guard refuses
// nothing.
type Guard struct {
	log *slog.Logger
	// limit is maxUnused, except in tests.
	limit int
	// changed wakes Run.
	changed chan struct{}

	// fileMu serialises writes to the file. It is taken before mu.
	fileMu sync.Mutex
	// path is empty if nothing is stored.
	path string

	// mu guards the fields below.
	mu      sync.Mutex
	subnets prefixtable.Table[*subnet]
	// kernel is nil until Start is called.
	kernel      Kernel
	pool        []netip.Prefix
	invitations invitations
	// servers is replaced and never modified.
	servers []Server
	// hidesLAN is nil unless SpareLANs was called.
	hidesLAN func(netip.Prefix) bool
	// unsaved is true if the file is out of date.
	unsaved bool
}

// A subnet is what a Guard knows about one prefix.
type subnet struct {
	prefix netip.Prefix
	// peer names the last peer that had the prefix, if that is known.
	peer string
	// routed is true while the prefix is routed into the tunnel.
	routed         bool
	pool, mapRange bool
	// until is when the refusal of a removed prefix ends.
	until time.Time
	// wasInUse is true from Open to Start if the previous run has ended with the prefix in use.
	wasInUse bool
	// refused is true while the kernel has the unreachable route.
	refused bool
}

func (s *subnet) inUse() bool { return s.routed || s.pool }

// Open returns a Guard with the subnets of the file at path, which may be empty or missing. Those
// that were in use count as removed until they are added again. If the file cannot be read, the
// Guard starts empty and Open also returns the reason.
func Open(path string, log *slog.Logger) (*Guard, error) {
	g := &Guard{log: log, limit: maxUnused, path: path, changed: make(chan struct{}, 1)}
	err := g.load()
	if errors.Is(err, versioned.ErrNewer) {
		g.path = "" // The later release must find its file again.
	}
	return g, err
}

// SpareLANs makes the guard release a subnet at once if an unreachable route for it would hide a part of a LAN. The
// guard asks only when the subnet is removed, so that a network which the host gains later releases nothing. SpareLANs
// must be called before Start.
func (g *Guard) SpareLANs(hides func(netip.Prefix) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hidesLAN = hides
}

// Start installs the unreachable routes. The routed prefixes are all that now lead into the tunnel.
// The leftovers are the unreachable routes of the previous run. Those that the file does not
// explain count as just removed. Start writes the file before it returns, so that a crash
// right after the start loses no subnet.
func (g *Guard) Start(kernel Kernel, routed, leftovers []netip.Prefix) {
	g.install(kernel, routed, leftovers)
	_ = g.Save() // Run tries again, and reports a failure.
}

func (g *Guard) install(kernel Kernel, routed, leftovers []netip.Prefix) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range routed {
		g.entry(p).routed = true
	}
	for _, p := range leftovers {
		if _, known := g.subnets.Get(p); !known && !IsDefault(p) {
			s := g.entry(p)
			s.until = time.Now().Add(holdTime)
			s.wasInUse = true
		}
	}
	var spared []netip.Prefix
	for p, s := range g.subnets.All() {
		if s.wasInUse && g.spares(s) {
			spared = append(spared, p)
		}
		s.wasInUse = false
	}
	for _, p := range spared {
		g.subnets.Delete(p)
	}
	g.kernel = kernel
	g.unsaved = true
	for _, s := range g.subnets.All() {
		g.apply(s)
	}
}

// Add records that a prefix has been routed to a peer.
func (g *Guard) Add(p netip.Prefix, peer string) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.entry(p)
	s.routed = true
	s.peer = peer
	g.unsaved = true
	g.applyWithin(p)
	g.wake()
}

// Remove refuses a prefix that is about to lose its route. It must be called first, so that no
// packet escapes in between.
func (g *Guard) Remove(p netip.Prefix) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s, ok := g.subnets.Get(p)
	if !ok {
		return
	}
	s.routed = false
	s.until = time.Now().Add(holdTime)
	g.unsaved = true
	if IsDefault(p) || g.spares(s) {
		g.subnets.Delete(p)
	}
	g.applyWithin(p)
	g.wake()
	if s.refused {
		g.log.Info(`packets for a removed subnet are refused, so that they do not leave unencrypted; see "sheaf route refused"`,
			"prefix", p, "peer", s.peer)
	}
}

// Release stops refusing a prefix, and saves that before it returns.
func (g *Guard) Release(p netip.Prefix) error {
	if g == nil {
		return notRefused(p)
	}
	if err := g.release(p); err != nil {
		return err
	}
	g.log.Info("subnet released: its packets follow the host's other routes", "prefix", p)
	if err := g.Save(); err != nil {
		return fmt.Errorf("%v is released, but may be refused again after a restart: %w", p, err)
	}
	return nil
}

func (g *Guard) release(p netip.Prefix) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pollInvitations()
	switch s, ok := g.subnets.Get(p); {
	case !ok:
		return notRefused(p)
	case s.routed:
		return advice.Errorf(`%v is routed into the tunnel: first remove it with "%s"`,
			p, advice.Here("sheaf route remove"))
	case s.pool:
		return fmt.Errorf("%v is the enrolment pool: first remove it from [enrol] and reload", p)
	case g.invitations.ranges[p] != "":
		return advice.Errorf("%v is a --map range: first run: %s",
			p, advice.Here("sheaf invite --revoke", g.invitations.ranges[p]))
	default:
		return g.forget(s)
	}
}

// ReleaseStrays stops refusing each subnet that no peer is known to have had, if it conflicts with the host's own
// networks. Such a subnet stems from an unreachable route that Start has found, in this run or an earlier one.
// ReleaseStrays must be called after Start.
func (g *Guard) ReleaseStrays(conflicts func(netip.Prefix) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var strays []*subnet
	for p, s := range g.subnets.All() {
		if s.peer == "" && !s.inUse() && !s.mapRange && conflicts(p) {
			strays = append(strays, s)
		}
	}

	for _, s := range strays {
		if err := g.forget(s); err != nil {
			g.log.Warn("cannot release a subnet that conflicts with this host's networks", "prefix", s.prefix, "err", err)
			continue
		}
		g.log.Info("subnet released: no peer has had it, and it conflicts with this host's networks", "prefix", s.prefix)
	}
	g.wake()
}

func notRefused(p netip.Prefix) error {
	return advice.Errorf(`%v is not a refused subnet; see "%s"`, p, advice.Here("sheaf route refused"))
}

// List returns the refused subnets, sorted by prefix.
func (g *Guard) List() []status.RefusedSubnet {
	all := []status.RefusedSubnet{}
	if g == nil {
		return all
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, s := range g.subnets.All() {
		switch {
		case !s.refused:
		case s.pool:
			all = append(all, status.RefusedSubnet{Prefix: p, Reason: status.RefusedPool})
		case s.mapRange:
			all = append(all, status.RefusedSubnet{Prefix: p, Reason: status.RefusedMap})
		default:
			all = append(all, status.RefusedSubnet{
				Prefix: p,
				Reason: status.RefusedRemoved,
				Peer:   s.peer,
				Until:  s.until,
			})
		}
	}
	return all
}

// Wanted returns the prefixes that Start would refuse.
func (g *Guard) Wanted() (all []netip.Prefix) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, s := range g.subnets.All() {
		if g.wants(s) {
			all = append(all, p)
		}
	}
	return all
}

// expire releases the removed subnets whose time is up, and any beyond the limit. If renew is true,
// their time starts again instead.
func (g *Guard) expire(renew bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var unused []*subnet
	for _, s := range g.subnets.All() {
		if !s.inUse() {
			unused = append(unused, s)
		}
	}
	now := time.Now()
	end := func(s *subnet) time.Time {
		if s.mapRange {
			return now.Add(2 * holdTime) // A range outlasts every removed subnet.
		}
		return s.until
	}
	excess := len(unused) - g.limit
	if excess > 0 {
		g.log.Warn("too many removed subnets: releasing the oldest early", "subnets", excess)
		slices.SortFunc(unused, func(a, b *subnet) int { return end(a).Compare(end(b)) })
	}
	for i, s := range unused {
		switch due := !now.Before(end(s)); {
		case i < excess, due && !renew:
			if err := g.forget(s); err != nil {
				g.log.Warn("cannot release a removed subnet", "err", err)
			}
		case due:
			s.until = now.Add(holdTime)
			g.unsaved = true
		}
	}
}

// entry returns the subnet of a prefix, and creates it if necessary. The caller holds mu, as it does
// for the methods below.
func (g *Guard) entry(p netip.Prefix) *subnet {
	s, ok := g.subnets.Get(p)
	if !ok {
		s = &subnet{prefix: p}
		g.subnets.Insert(p, s)
	}
	return s
}

// spares reports whether a subnet that has just been removed must not be refused, for the sake of a LAN.
func (g *Guard) spares(s *subnet) bool {
	return g.hidesLAN != nil && !s.inUse() && !s.mapRange && !s.refused && g.hidesLAN(s.prefix)
}

// wants reports whether a subnet needs an unreachable route, because no route of the tunnel covers it.
func (g *Guard) wants(s *subnet) bool {
	for _, outer := range g.subnets.Supernets(s.prefix) {
		if outer.routed {
			return false
		}
	}
	return true
}

// apply installs or deletes the unreachable route of a subnet.
func (g *Guard) apply(s *subnet) {
	want := g.wants(s)
	if g.kernel == nil || want == s.refused {
		return
	}
	change := g.kernel.Release
	if want {
		change = g.kernel.Refuse
	}
	if err := change(s.prefix); err != nil {
		g.log.Warn("cannot change the unreachable route of a subnet without a peer", "prefix", s.prefix, "err", err)
		return
	}
	s.refused = want
}

func (g *Guard) applyWithin(p netip.Prefix) {
	for _, s := range g.subnets.Subnets(p) {
		g.apply(s)
	}
}

// forget deletes a subnet that is not in use, with its unreachable route.
func (g *Guard) forget(s *subnet) error {
	if s.refused {
		if err := g.kernel.Release(s.prefix); err != nil {
			return err
		}
	}
	g.subnets.Delete(s.prefix)
	g.unsaved = true
	return nil
}
