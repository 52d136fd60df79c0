package health

import (
	"cmp"
	"slices"

	"sheaf/engine/host/hostconns"
)

const (
	// maxServers limits the servers that are counted for one peer. The evidence only says that there are more.
	maxServers = 8
	// minClosed is how many closed connections show a habit. Fewer are likely to be somebody's test.
	minClosed = 3
)

// A bypassTally counts the connections that pass beside the tunnel to one peer.
type bypassTally struct {
	groups []*bypassGroup
	more   bool
}

type bypassGroup struct {
	Bypassing
	hasOpen bool
}

// add counts a connection. It makes b the description of the connection's group, unless that has one.
func (t *bypassTally) add(c hostconns.Conn, b Bypassing) {
	i := slices.IndexFunc(t.groups, func(g *bypassGroup) bool { return g.Adopt == b.Adopt && g.Cause == b.Cause })
	if i < 0 && len(t.groups) == maxServers {
		t.more = true
		return
	}
	if i < 0 {
		i = len(t.groups)
		t.groups = append(t.groups, &bypassGroup{Bypassing: b})
	}
	g := t.groups[i]
	g.Connections++
	g.AddClient(c.Client.Addr())
	g.LAN = cmp.Or(g.LAN, b.LAN)
	g.hasOpen = g.hasOpen || !c.Closed
}

// report adds the groups to the evidence, beginning with the largest.
func (t *bypassTally) report(e *Bypass) {
	slices.SortFunc(t.groups, func(a, b *bypassGroup) int {
		return cmp.Or(b.Connections-a.Connections, a.Server.Compare(b.Server))
	})
	for _, g := range t.groups {
		if g.hasOpen || g.Connections >= minClosed {
			e.Found = append(e.Found, g.Bypassing)
		}
	}
	e.More = t.more
	if t.more && len(e.Found) == 0 {
		e.Unchecked = "not all connections were checked, because they have too many servers"
	}
}
