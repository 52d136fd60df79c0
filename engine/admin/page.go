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
	"sheaf/tunnel"
)

const (
	// snapshotLifetime is how long all viewers share one snapshot. Taking one briefly locks lanes.
	snapshotLifetime = time.Second
	// viewRows is how many topics and how many devices the page lists.
	viewRows = 10
	// attentionRows is how many peers the fleet's view names for each kind of trouble.
	attentionRows = 5
	// maxListRows limits the rows of the peer list in one response.
	maxListRows = 100
)

// view is what the page shows at one time. With the parameter fleet=true, that is either the peer
// that the request names or the fleet with a part of the peer list. A gateway's only peer needs no
// name. Without the parameter, the view has both the list and some peer.
type view struct {
	status.Gateway
	// List is present if the request has a limit parameter. Otherwise Up has an entry for every peer.
	List  *status.PeerList `json:"list,omitempty"`
	Up    map[string]bool  `json:"up,omitzero"`
	Fleet *fleet           `json:"fleet,omitempty"`
	// Events and ReceivedEvents sum the selected peer's topics over its lanes, most expensive first.
	Events         []status.Event  `json:"events"`
	ReceivedEvents []status.Event  `json:"received_events,omitempty"`
	History        []status.Sample `json:"history"`
	Words          words           `json:"words,omitzero"`
}

// fleet counts the peers, and names the first of those that need attention.
type fleet struct {
	Peers int `json:"peers"`
	// Down counts the peers that are neither up nor on standby. Those seen last come first.
	Down      int                  `json:"down"`
	DownPeers []status.PeerSummary `json:"down_peers,omitempty"`
	// Failing counts the peers that are up, but none of whose clients gets in.
	Failing      int                  `json:"failing"`
	FailingPeers []status.PeerSummary `json:"failing_peers,omitempty"`
	// OverBudget counts the peers whose forecast exceeds their budget. The furthest over come first.
	OverBudget      int                  `json:"over_budget"`
	OverBudgetPeers []status.PeerSummary `json:"over_budget_peers,omitempty"`
	// Warned counts the peers that are up but have a warning.
	Warned      int                  `json:"warned"`
	WarnedPeers []status.PeerSummary `json:"warned_peers,omitempty"`
}

func newFleet(peers []status.PeerSummary) *fleet {
	var down, failing, over, warned []*status.PeerSummary
	for i := range peers {
		p := &peers[i]
		if p.State != status.ConditionUp && p.State != string(tunnel.StateStandby) {
			down = append(down, p)
		}
		if p.IsFailing {
			failing = append(failing, p)
		}
		if p.Warning != "" {
			warned = append(warned, p)
		}
		if p.Bill.OverBudget {
			over = append(over, p)
		}
	}
	excess := func(p *status.PeerSummary) float64 { return float64(p.Bill.Forecast) / float64(p.Bill.Budget) }
	byHealth := func(a, b *status.PeerSummary) int {
		return slices.Index(status.PeerHealths, a.Health()) - slices.Index(status.PeerHealths, b.Health())
	}
	return &fleet{
		Peers: len(peers), Down: len(down), OverBudget: len(over), Warned: len(warned), Failing: len(failing),
		WarnedPeers:     first(warned, byHealth),
		FailingPeers:    first(failing, byHealth),
		DownPeers:       first(down, func(a, b *status.PeerSummary) int { return b.Heard.Compare(a.Heard) }),
		OverBudgetPeers: first(over, func(a, b *status.PeerSummary) int { return cmp.Compare(excess(b), excess(a)) }),
	}
}

// first sorts peers, with ties by name, and returns copies of the first attentionRows.
func first(peers []*status.PeerSummary, order func(a, b *status.PeerSummary) int) (rows []status.PeerSummary) {
	slices.SortFunc(peers, func(a, b *status.PeerSummary) int {
		return cmp.Or(order(a, b), cmp.Compare(a.Name, b.Name))
	})
	for _, p := range peers[:min(len(peers), attentionRows)] {
		rows = append(rows, *p)
	}
	return rows
}

// viewCache builds views from a shared snapshot.
type viewCache struct {
	source Reporter
	line   CommandLine

	mu        sync.Mutex
	taken     time.Time
	snapshot  view
	summaries []status.PeerSummary
	// details holds the peers that viewers have selected since the snapshot was taken.
	details map[string][]status.Peer
}

func pageHandler(g Reporter, token string, line CommandLine) http.Handler {
	cache := &viewCache{source: g, line: line}
	return page.Serve(token, query(func(r *http.Request) (view, error) { return cache.view(r.URL.Query()) }))
}

// load returns the snapshot with the selected peer, and the summaries of all peers. Viewers share
// them, so the caller must not modify what they refer to. If exact is set, no other peer of several
// takes the place of the named one.
func (c *viewCache) load(name string, exact bool) (view, []status.PeerSummary) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.taken) >= snapshotLifetime {
		c.source.FindBypass()
		c.snapshot = view{Gateway: c.source.Overview(), History: c.source.History()}
		c.summaries = c.source.PeerSummaries()
		c.details = map[string][]status.Peer{}
		c.taken = time.Now()
		c.snapshot.Fleet = newFleet(c.summaries)
	}
	v := c.snapshot
	if len(c.summaries) == 0 {
		return v, nil
	}
	if selected := selectPeer(c.summaries, name); selected == name || !exact || len(c.summaries) == 1 {
		name = selected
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
		up := p.State == status.ConditionUp
		firstUp := first.State == status.ConditionUp
		if (up == firstUp && p.Name < first.Name) || (firstUp && !up) {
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
	eitherOr := params.Get("fleet") == "true"
	v, summaries := c.load(params.Get("peer"), eitherOr)
	switch {
	case eitherOr && len(v.Peers) > 0:
		v.Fleet = (&fleet{Peers: len(summaries)})
		if len(summaries) > 1 {
			v.History = nil // It covers all peers.
		}
	case q.Limit > 0:
		q.Limit = min(q.Limit, maxListRows)
		v.List = new(q.Apply(summaries, v.Since.Add(v.Uptime)))
	default:
		v.Up = make(map[string]bool, len(summaries))
		for i := range summaries {
			v.Up[summaries[i].Name] = summaries[i].State == status.ConditionUp
		}
	}
	v.Guests = nil
	if len(v.Peers) == 0 {
		v.Peers = []status.Peer{}
	} else {
		v.showPeer(v.Peers[0], eitherOr)
	}
	v.Words = newWords(&v, c.line)
	return v, nil
}

// showPeer makes p the view's only peer, with its most expensive topics and busiest devices. Messages
// without a topic, such as encrypted ones, have rows only if nameless is set.
func (v *view) showPeer(p status.Peer, nameless bool) {
	p.Lanes = slices.Clone(p.Lanes)
	p.Devices = p.Devices[:min(len(p.Devices), viewRows)]
	var sent, received []status.Event
	for i := range p.Lanes {
		l := &p.Lanes[i]
		sent, received = append(sent, l.Events...), append(received, l.ReceivedEvents...)
		l.Events = nil
		l.ReceivedEvents = nil
	}
	v.Peers = []status.Peer{p}
	v.Events = topEvents(sent, nameless)
	v.ReceivedEvents = topEvents(received, nameless)
}

// topEvents merges the rows of several lanes, and returns the viewRows that cost most on the link.
func topEvents(rows []status.Event, nameless bool) (top []status.Event) {
	for _, e := range rows {
		i := slices.IndexFunc(top, func(sum status.Event) bool {
			return sum.Event == e.Event && sum.Protocol == e.Protocol && sum.Message == e.Message && sum.Rest == e.Rest
		})
		switch {
		case i >= 0:
			top[i].Add(&e)
		case e.Event != "" || nameless:
			top = append(top, e)
		}
	}
	slices.SortStableFunc(top, func(a, b status.Event) int {
		return cmp.Or(cmp.Compare(b.BytesLink, a.BytesLink), cmp.Compare(b.BytesIn, a.BytesIn))
	})
	return top[:min(len(top), viewRows)]
}
