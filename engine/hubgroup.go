package engine

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"sheaf/engine/internal/selector"
	"sheaf/tunnel"
)

// hubGroup holds the peers that have the same group key. It is replaced when they change.
type hubGroup struct {
	name string
	// hubs is in order of preference, and is never modified.
	hubs []*peer

	// failover.mu guards the fields below.
	selector *selector.Selector
	selected *peer
	timer    *time.Timer
}

// newHubGroup takes ownership of hubs. It begins with a hub that is connected, if there is one.
func newHubGroup(name string, hubs []*peer) *hubGroup {
	first := max(0, slices.IndexFunc(hubs, func(p *peer) bool { return p.tunnel.Status().Remote != nil }))
	g := &hubGroup{name: name, hubs: hubs, selected: hubs[first], selector: selector.New(time.Now(), len(hubs), first)}
	for _, p := range hubs {
		p.failover.group.Store(g)
	}
	return g
}

// configure applies the group keys of registered peers, and forgets removed peers. It must be called
// before the lanes of new peers start, or they would all dial.
func (f *failover) configure(tables []Peer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	members, listed := map[string][]*peer{}, map[*peer]bool{}
	for i := range tables {
		p, name := f.peers.ByName(tables[i].Name), tables[i].Group
		if listed[p] = true; name != "" {
			members[name] = append(members[name], p)
		} else if p.failover.group.Swap(nil) != nil {
			p.failover.spare.Store(false)
			p.tunnel.SetMode(tunnel.ModeActive)
		}
	}
	for name, g := range f.groups {
		for _, p := range g.hubs {
			if !listed[p] && f.peers.ByName(p.name) == p {
				members[name] = append(members[name], p)
			}
		}
	}
	maps.DeleteFunc(f.groups, func(name string, _ *hubGroup) bool { return members[name] == nil })
	for name, hubs := range members {
		slices.SortFunc(hubs, func(a, b *peer) int { return cmp.Compare(selector.Rank(f.site, a.name), selector.Rank(f.site, b.name)) })
		if old := f.groups[name]; old == nil || !slices.Equal(old.hubs, hubs) {
			f.groups[name] = newHubGroup(name, hubs)
			f.selectHub(f.groups[name])
		}
	}
}

// selectHub steps a group's selector and carries out its decision. The caller holds mu.
func (f *failover) selectHub(g *hubGroup) {
	links := make([]selector.Link, len(g.hubs))
	for i, p := range g.hubs {
		links[i] = observeHub(p)
	}
	d := g.selector.Step(time.Now(), links)
	previous := g.selected
	g.selected = g.hubs[d.Selected]
	if g.selected != previous {
		f.log.Info("moved to another hub", "group", g.name, "from", previous.name, "to", g.selected.name, "why", previous.tunnel.Status().LastError)
		moveQueues(previous, g.selected)
		defer moveQueues(previous, g.selected) // More may arrive until the routes have changed.
	}
	for i, p := range g.hubs {
		p.tunnel.SetMode(d.Modes[i])
		p.failover.spare.Store(p != g.selected)
		f.follow(p)
	}
	for _, p := range g.hubs {
		f.refresh(p)
	}
	if d.Recheck {
		g.selected.tunnel.Recheck()
	}
	g.timer = f.changes.reschedule(g.timer, g.selected, d.Deadline)
}

func observeHub(p *peer) selector.Link {
	s := p.tunnel.Status()
	link := selector.Link{RTT: s.RTT}
	switch {
	case s.Connected && p.fault() == nil:
		link.State = selector.Up
	case s.Connected:
		link.State = selector.Connected
	case s.Answered:
		link.State = selector.Answered
	case s.State == tunnel.StateRefused:
		link.State = selector.Refused
	}
	return link
}

// moveQueues hands waiting packets to another hub, which spares their hosts a retransmission timeout.
func moveQueues(from, to *peer) {
	now := from.clock.now()
	for class, l := range from.lanes {
		packets := l.Queue.Take(nil, now, l.Queue.Bytes(), false)
		for _, packet := range packets {
			to.lanes[class].Enqueue(now, packet.Data)
		}
		l.Queue.Recycle(packets)
	}
}

// equivalents returns the hubs of p's group, or only p. The result must not be modified.
func equivalents(p *peer) []*peer {
	if g := p.failover.group.Load(); g != nil {
		return g.hubs
	}
	return []*peer{p}
}
