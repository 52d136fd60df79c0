package routes

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/routing/peers"
	"sheaf/tunnel"
)

// hubGroup selects one hub of a group. Failover.mu guards it.
type hubGroup struct {
	*peers.Group
	selector *selector
	selected *peers.Peer
	timer    *time.Timer
}

// newHubGroup takes ownership of hubs. It begins with a hub that is connected, or else with a previous one, if there is one.
func newHubGroup(name string, hubs []*peers.Peer, previous []string) *hubGroup {
	first := slices.IndexFunc(hubs, func(p *peers.Peer) bool { return p.Tunnel.Status().Remote != nil })
	if first < 0 {
		first = max(0, slices.IndexFunc(hubs, func(p *peers.Peer) bool { return slices.Contains(previous, p.Name) }))
	}

	g := &hubGroup{
		Group:    &peers.Group{Name: name, Hubs: hubs},
		selected: hubs[first],
		selector: newSelector(time.Now(), len(hubs), first),
	}
	for _, p := range hubs {
		p.Role.Group.Store(g.Group)
	}
	return g
}

// Configure applies the group keys of registered peers, and forgets removed peers. It must be called
// before the lanes of new peers start, or they would all dial.
func (f *Failover) Configure(tables []config.Peer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	members := map[string][]*peers.Peer{}
	listed := map[*peers.Peer]bool{}
	for i := range tables {
		p := f.peers.ByName(tables[i].Name)
		name := tables[i].Group
		listed[p] = true
		if name != "" {
			members[name] = append(members[name], p)
		} else if p.Role.Group.Swap(nil) != nil {
			p.Role.Spare.Store(false)
			p.Tunnel.SetMode(tunnel.ModeActive)
		}
	}
	for name, g := range f.groups {
		for _, p := range g.Hubs {
			if !listed[p] && f.peers.ByName(p.Name) == p {
				members[name] = append(members[name], p)
			}
		}
	}
	maps.DeleteFunc(f.bypasses, func(p *peers.Peer, _ *bypassState) bool { return f.peers.ByName(p.Name) != p })
	maps.DeleteFunc(f.groups, func(name string, _ *hubGroup) bool { return members[name] == nil })
	for name, hubs := range members {
		slices.SortFunc(hubs, func(a, b *peers.Peer) int {
			return cmp.Compare(rank(f.site, a.Name), rank(f.site, b.Name))
		})
		if old := f.groups[name]; old == nil || !slices.Equal(old.Hubs, hubs) {
			f.groups[name] = newHubGroup(name, hubs, f.previous)
			f.selectHub(f.groups[name])
		}
	}
}

// Selected returns the name of the hub that each group uses.
func (f *Failover) Selected() (hubs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.groups {
		hubs = append(hubs, g.selected.Name)
	}
	return hubs
}

// selectHub steps a group's selector and carries out its decision. The caller holds mu.
func (f *Failover) selectHub(g *hubGroup) {
	links := make([]hubLink, len(g.Hubs))
	for i, p := range g.Hubs {
		links[i] = observeHub(p)
	}
	d := g.selector.Step(time.Now(), links)
	previous := g.selected
	g.selected = g.Hubs[d.Selected]
	if g.selected != previous {
		f.log.Info("moved to another hub",
			"group", g.Name, "from", previous.Name, "to", g.selected.Name, "why", previous.Tunnel.Status().LastError)
		g.selected.Split.TakeOver(previous.Split)
		moveQueues(previous, g.selected)
		defer moveQueues(previous, g.selected) // More may arrive until the routes have changed.
	}
	for i, p := range g.Hubs {
		p.Tunnel.SetMode(d.Modes[i])
		p.Role.Spare.Store(p != g.selected)
		f.follow(p)
	}
	for _, p := range g.Hubs {
		f.refresh(p)
	}
	if d.Recheck {
		g.selected.Tunnel.Recheck()
	}
	g.timer = f.changes.Reschedule(g.timer, g.selected, d.Deadline)
}

func observeHub(p *peers.Peer) hubLink {
	s := p.Tunnel.Status()
	link := hubLink{RTT: s.RTT}
	switch {
	case s.Connected && p.Fault() == nil:
		link.State = linkUp
	case s.Connected:
		link.State = linkConnected
	case s.Answered:
		link.State = linkAnswered
	case s.State == tunnel.StateRefused:
		link.State = linkRefused
	}
	return link
}

// moveQueues hands waiting packets to another hub, which spares their hosts a retransmission timeout.
func moveQueues(from, to *peers.Peer) {
	now := from.Clock.Now()
	for class, l := range from.Lanes {
		packets := l.Queue.Take(nil, now, l.Queue.Bytes(), false)
		for _, packet := range packets {
			to.Lanes[class].Enqueue(now, packet.Data)
		}
		l.Queue.Recycle(packets)
	}
}
