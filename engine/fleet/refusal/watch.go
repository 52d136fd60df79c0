package refusal

import (
	"context"
	"net/netip"
	"os"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/enrol"
)

const (
	// pollInterval is how soon changes are saved, and how often a hub looks for new invitations. A removal
	// that is lost in a crash does no harm, because the file then still lists the subnet as in use.
	pollInterval = time.Second
	// sweepInterval is how often subnets expire, and how often a failed write is repeated.
	sweepInterval = time.Minute
	// settlePolls is how often the invitations are read after their directory has changed. An
	// invitation's file is written only after its subdirectory has appeared.
	settlePolls = 3
)

// invitations follows the map ranges of the invitations, which another process writes.
type invitations struct {
	// directory is empty without an [enrol] table.
	directory string
	modified  time.Time
	// polls counts the readings that are still due.
	polls int
	// ranges holds the ID of one invitation for each range.
	ranges map[netip.Prefix]string
}

// Configure refuses the pool and the map ranges of an [enrol] table, which may be nil. A former
// pool counts as removed.
func (g *Guard) Configure(table *config.Enrol) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	former := g.pool
	g.pool = nil
	g.invitations = invitations{}
	if table != nil {
		g.pool = config.List(table.Pool)
		g.invitations.directory = table.Directory
	}
	for _, p := range slices.Concat(former, g.pool) {
		s := g.entry(p)
		s.pool = slices.Contains(g.pool, p)
		s.until = time.Now().Add(holdTime)
		g.unsaved = true
		g.apply(s)
	}
	g.pollInvitations()
	g.wake()
}

// pollInvitations refuses the ranges of new invitations. The caller holds mu.
func (g *Guard) pollInvitations() {
	inv := &g.invitations
	if inv.directory == "" {
		return
	}
	info, err := os.Stat(inv.directory)
	if err != nil {
		inv.ranges = nil
		inv.modified = time.Time{}
		return
	}
	if !info.ModTime().Equal(inv.modified) {
		inv.modified = info.ModTime()
		inv.polls = settlePolls
	}
	if inv.polls == 0 {
		return
	}
	inv.polls--
	entries, _ := enrol.Store(inv.directory).List() // No site can join with an unreadable invitation.
	inv.ranges = map[netip.Prefix]string{}
	for _, e := range entries {
		for _, p := range e.Map {
			inv.ranges[p] = e.ID
			if s := g.entry(p); !s.mapRange {
				s.mapRange = true
				g.unsaved = true
				g.apply(s)
			}
		}
	}
}

// Run saves changes, follows the invitations and lets removed subnets expire, until ctx ends.
// Nothing expires while faulty reports a bad peer file, because the subnet may be that peer's.
func (g *Guard) Run(ctx context.Context, faulty func() bool) {
	if g == nil {
		return
	}
	var nextSweep time.Time
	var failed error
	for ctx.Err() == nil {
		g.mu.Lock()
		g.pollInvitations()
		enrols := g.invitations.directory != ""
		g.mu.Unlock()
		sweep := !time.Now().Before(nextSweep)
		if sweep {
			nextSweep = time.Now().Add(sweepInterval)
			g.expire(faulty())
		}
		if sweep || failed == nil {
			err := g.Save()
			if err != nil && failed == nil {
				g.log.Warn("cannot record the subnets, so removed ones will not be refused after a reboot", "err", err)
			}
			failed = err
		}
		g.rest(ctx, nextSweep, enrols)
	}
	_ = g.Save() // A lasting failure has been logged above.
}

// rest waits until Run has work. Only a hub that enrols polls, because a site may run on a battery.
func (g *Guard) rest(ctx context.Context, nextSweep time.Time, enrols bool) {
	if !enrols {
		select {
		case <-g.changed:
		case <-time.After(time.Until(nextSweep)):
			return
		case <-ctx.Done():
		}
	}
	select { // A burst of changes is saved at once.
	case <-time.After(pollInterval):
	case <-ctx.Done():
	}
}

// wake tells Run about a change.
func (g *Guard) wake() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}
