package admin

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"sheaf/engine/page"
	"sheaf/engine/status"
)

const (
	// snapshotLifetime is how long all viewers share one snapshot. Taking one briefly locks lanes.
	snapshotLifetime = time.Second
	// viewRows is how many topics and how many devices the page lists.
	viewRows = 10
	// maxListRows limits the rows of the peer list in one response.
	maxListRows = 100
)

// view is what the page shows at one time: one peer in detail, and a part of the peer list.
type view struct {
	status.Gateway
	// List is present if the request has a limit parameter. Otherwise Up has an entry for every peer.
	List *status.PeerList `json:"list,omitempty"`
	Up   map[string]bool  `json:"up,omitzero"`
	// Events sums the selected peer's topics over all its lanes.
	Events  []status.Event  `json:"events"`
	History []status.Sample `json:"history"`
}

// viewCache builds views from a shared snapshot.
type viewCache struct {
	source Reporter

	mu        sync.Mutex
	taken     time.Time
	snapshot  view
	summaries []status.PeerSummary
	// details holds the peers that viewers have selected since the snapshot was taken.
	details map[string][]status.Peer
}

func pageHandler(g Reporter, token string) http.Handler {
	cache := &viewCache{source: g}
	return page.Serve(token, query(func(r *http.Request) (view, error) { return cache.view(r.URL.Query()) }))
}

// load returns the snapshot with the selected peer, and the summaries of all peers. Viewers share
// them, so the caller must not modify what they refer to.
func (c *viewCache) load(name string) (view, []status.PeerSummary) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.taken) >= snapshotLifetime {
		c.snapshot = view{Gateway: c.source.Overview(), History: c.source.History()}
		c.summaries, c.details, c.taken = c.source.PeerSummaries(), map[string][]status.Peer{}, time.Now()
	}
	v := c.snapshot
	if len(c.summaries) > 0 {
		name = selectPeer(c.summaries, name)
		if _, ok := c.details[name]; !ok {
			// The peer may just have been removed. The view then has none.
			c.details[name], _ = c.source.Peers(status.Selection{Peers: []string{name}})
		}
		v.Peers = c.details[name]
	}
	return v, c.summaries
}

// selectPeer returns name if there is such a peer. Otherwise it selects the first peer that is not
// up, or else the first peer.
func selectPeer(peers []status.PeerSummary, name string) string {
	first := &peers[0]
	for i := range peers {
		p := &peers[i]
		if p.Name == name {
			return name
		}
		up, firstUp := p.State == status.ConditionUp, first.State == status.ConditionUp
		if up == firstUp && p.Name < first.Name || firstUp && !up {
			first = p
		}
	}
	return first.Name
}

// view returns the view that the parameters of a request ask for.
func (c *viewCache) view(params url.Values) (view, error) {
	q, err := status.ParsePeerQuery(params)
	if err != nil {
		return view{}, err
	}
	v, summaries := c.load(params.Get("peer"))
	if q.Limit > 0 {
		q.Limit = min(q.Limit, maxListRows)
		v.List = new(q.Apply(summaries, v.Since.Add(v.Uptime)))
	} else {
		v.Up = make(map[string]bool, len(summaries))
		for i := range summaries {
			v.Up[summaries[i].Name] = summaries[i].State == status.ConditionUp
		}
	}
	if v.Guests = nil; len(v.Peers) == 0 {
		v.Peers = []status.Peer{}
	} else {
		v.showPeer(v.Peers[0])
	}
	return v, nil
}

// showPeer makes p the view's only peer, with its busiest topics and devices.
func (v *view) showPeer(p status.Peer) {
	p.Lanes, p.Devices = slices.Clone(p.Lanes), p.Devices[:min(len(p.Devices), viewRows)]
	for i := range p.Lanes {
		for _, e := range p.Lanes[i].Events {
			v.addEvent(e)
		}
		p.Lanes[i].Events = nil
	}
	slices.SortStableFunc(v.Events, func(a, b status.Event) int { return cmp.Compare(b.BytesIn, a.BytesIn) })
	v.Peers, v.Events = []status.Peer{p}, v.Events[:min(len(v.Events), viewRows)]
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
