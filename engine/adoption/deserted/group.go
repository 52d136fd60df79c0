package deserted

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/host/hostconns"
)

const (
	// maxUnused limits the unused sockets that a group follows. Further ones are ignored until there is room.
	maxUnused = 256
	// The sites at an address are pinged once a socket has been unused for pingAge, which an ordinary handshake
	// does not take. They are pinged at most once in pingInterval, because the pings cost them bytes.
	pingAge      = time.Second
	pingInterval = 10 * time.Second
	// maxPinged bounds the sites that are pinged at once. If more would have to answer, none is asked, because each site
	// of a fleet behind one NAT would pay for the outages of all others.
	maxPinged = 64
	// leadTime is how long before a probe can end the fast scans begin.
	leadTime = 100 * time.Millisecond
	// A socket that has ended unseen for longer than maxUnseen may have been used meanwhile, and does not count.
	maxUnseen = 750 * time.Millisecond
)

// A member is a site, with its link as of the latest scan.
type member struct {
	site Site
	link Link
}

func (m member) isSilent() bool { return !m.link.SilentSince.IsZero() }

// An unusedSocket may be a site's probe.
type unusedSocket struct {
	// listedAt is when a scan has last shown the socket.
	began, listedAt time.Time
	// isListed is set if the current scan has shown the socket.
	isListed bool
	// awaitsFIN is set from the server's close until the client's. A socket that vanishes meanwhile has been sent data
	// or a reset.
	awaitsFIN bool
}

// A group holds the sites that reach one listener from one public address, and the unused sockets from that address.
type group struct {
	listener netip.AddrPort
	members  []member
	unused   map[netip.AddrPort]unusedSocket
	pingedAt time.Time
	// probes counts the probes that the same sites may have made. suspects is the number of those sites,
	// and firstProbe is when the first probe began.
	probes, suspects int
	firstProbe       time.Time

	mu         sync.Mutex // mu guards answeredAt, which says when each site has last answered a ping.
	answeredAt map[Site]time.Time
}

func newGroup(listener netip.AddrPort) *group {
	return &group{listener: listener, unused: map[netip.AddrPort]unusedSocket{}, answeredAt: map[Site]time.Time{}}
}

// probeAges returns the ages between which a member's probe ends.
func (g *group) probeAges() (youngest, oldest time.Duration) {
	for i, m := range g.members {
		from, to := pathrace.ProbeAges(m.link.MinRTT, m.link.RTT)
		if i == 0 || from < youngest {
			youngest = from
		}
		oldest = max(oldest, to)
	}
	return youngest, oldest
}

// see records a socket of the current scan.
func (g *group) see(now time.Time, s hostconns.Socket) {
	u, isKnown := g.unused[s.Client]
	if !isKnown {
		u.began = now.Add(-s.Idle)
	}
	age := now.Sub(u.began)
	youngest, oldest := g.probeAges()

	// A server that wants a login may close a probe early, as nats-server does after 2 s. The site still closes its side
	// at the usual age. A client that closes in answer to a later close of the server would look the same.
	mayBeProbe := (s.Stage == hostconns.Unused && (isKnown || len(g.unused) < maxUnused)) ||
		(s.Stage == hostconns.ClosedByServer && isKnown && (u.awaitsFIN || age < youngest))
	switch {
	case s.Stage == hostconns.ClosedByBoth && u.awaitsFIN: // The socket has ended, so it is not marked as listed.
		u.awaitsFIN = false
		g.unused[s.Client] = u
	case mayBeProbe && age <= oldest:
		u.listedAt = now
		u.isListed = true
		u.awaitsFIN = s.Stage == hostconns.ClosedByServer
		g.unused[s.Client] = u
	default:
		delete(g.unused, s.Client)
	}
}

// takeDeserters ends a scan. It returns the sites that are now known to have fallen back.
func (g *group) takeDeserters(now time.Time) (deserters []Site) {
	for client, u := range g.unused {
		if u.isListed {
			u.isListed = false
			g.unused[client] = u
			continue
		}
		delete(g.unused, client)
		if !u.awaitsFIN && now.Sub(u.listedAt) <= maxUnseen {
			deserters = append(deserters, g.countProbe(u.began, now.Sub(u.began))...)
		}
	}
	return deserters
}

// countProbe processes a socket that its client has closed unused.
// If each suspect has now made a probe, countProbe returns the silent ones.
func (g *group) countProbe(began time.Time, age time.Duration) (deserters []Site) {
	suspects := g.unheardSince(began)
	fitsSuspect := slices.ContainsFunc(suspects, func(m member) bool {
		youngest, oldest := pathrace.ProbeAges(m.link.MinRTT, m.link.RTT)
		return youngest <= age && age <= oldest
	})
	if !fitsSuspect {
		return nil
	}

	// A site that has come back may have made the earlier probes.
	hasSameSuspects := len(suspects) == g.suspects && len(g.unheardSince(g.firstProbe)) == g.suspects
	if !hasSameSuspects {
		g.probes = 0
		g.suspects = len(suspects)
		g.firstProbe = began
	}
	g.probes++
	if g.probes < g.suspects {
		return nil
	}

	g.suspects = 0
	for _, m := range suspects {
		if m.isSilent() {
			deserters = append(deserters, m.site)
		}
	}
	return deserters
}

// unheardSince returns the members that have shown no sign of life since the given time.
func (g *group) unheardSince(t time.Time) []member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(g.members), func(m member) bool {
		return m.link.Heard.After(t) || g.answeredAt[m.site].After(t)
	})
}

// takeUnasked returns the sites that must be pinged now, because they may have made a probe.
func (g *group) takeUnasked(now time.Time) (unasked []Site) {
	var newest time.Time
	for _, u := range g.unused {
		if now.Sub(u.began) >= pingAge && u.began.After(newest) {
			newest = u.began
		}
	}
	if newest.IsZero() || now.Sub(g.pingedAt) < pingInterval {
		return nil
	}

	suspects := g.unheardSince(newest)
	if len(suspects) > maxPinged {
		return nil
	}
	for _, m := range suspects {
		unasked = append(unasked, m.site)
		g.pingedAt = now
	}
	return unasked
}

// noteAnswer records that a site has answered a ping. Any goroutine may call it.
func (g *group) noteAnswer(site Site) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.answeredAt[site] = time.Now()
}

// untilNextScan returns the longest pause after which the age of a socket that has ended is still known precisely.
func (g *group) untilNextScan(now time.Time) time.Duration {
	youngest, _ := g.probeAges()
	pause := slowScan
	for _, u := range g.unused {
		pause = min(pause, youngest-leadTime-now.Sub(u.began))
	}
	return max(pause, fastScan)
}
