package admin

import (
	"cmp"
	"net/http"
	"slices"
	"sync"
	"time"

	"sheaf/engine/internal/status"
	"sheaf/engine/page"
)

const (
	// snapshotLifetime is how long all viewers share one snapshot. Taking one briefly locks every lane.
	snapshotLifetime = time.Second
	// viewRows is how many topics and how many devices the page lists.
	viewRows = 10
)

// view is what the page shows at one time: one peer in detail, and whether the others are up.
type view struct {
	status.Gateway
	Up map[string]bool `json:"up"`
	// Events sums the selected peer's topics over all its lanes.
	Events  []status.Event  `json:"events"`
	History []status.Sample `json:"history"`
}

// viewCache builds views from a shared snapshot.
type viewCache struct {
	source Reporter

	mu       sync.Mutex
	snapshot view
	taken    time.Time
}

func pageHandler(g Reporter, token string) http.Handler {
	cache := &viewCache{source: g}
	return page.Handler(token, func(peer string) any { return cache.view(peer) })
}

// view returns the view of the named peer. If there is no such peer, it selects the first peer that
// is down, or else the first peer.
func (c *viewCache) view(name string) view {
	c.mu.Lock()
	if time.Since(c.taken) >= snapshotLifetime {
		c.snapshot, c.taken = view{Gateway: c.source.Status(), History: c.source.History()}, time.Now()
	}
	v := c.snapshot
	c.mu.Unlock()

	v.Up = make(map[string]bool, len(v.Peers))
	var p status.Peer
	for i, other := range v.Peers {
		v.Up[other.Name] = other.Up
		if i == 0 || other.Name == name || p.Name != name && p.Up && !other.Up {
			p = other
		}
	}
	p.Lanes, p.Devices = slices.Clone(p.Lanes), p.Devices[:min(len(p.Devices), viewRows)]
	for i := range p.Lanes {
		for _, e := range p.Lanes[i].Events {
			v.addEvent(e)
		}
		p.Lanes[i].Events = nil
	}
	slices.SortStableFunc(v.Events, func(a, b status.Event) int { return cmp.Compare(b.BytesIn, a.BytesIn) })
	v.Peers, v.Guests, v.Events = []status.Peer{p}, nil, v.Events[:min(len(v.Events), viewRows)]
	return v
}

// addEvent adds one row of a lane, unless the row has no topic.
func (v *view) addEvent(e status.Event) {
	for i := range v.Events {
		if sum := &v.Events[i]; sum.Event == e.Event && sum.Protocol == e.Protocol && sum.Message == e.Message {
			sum.Messages += e.Messages
			sum.BytesIn += e.BytesIn
			sum.BytesOut += e.BytesOut
			return
		}
	}
	if e.Event != "" {
		v.Events = append(v.Events, e)
	}
}
