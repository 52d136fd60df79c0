package engine

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"sheaf/engine/page"
)

const (
	maxViewers   = 64               // connections to the page; more wait
	viewerTime   = 10 * time.Second // for a request, for its answer, and between two
	viewLifetime = time.Second      // of a Status, which all viewers share
	viewRows     = 10               // of events, and of devices
)

// openPage opens the address of the page, if there is one.
func (g *Gateway) openPage() error {
	token, err := g.cfg.PageToken()
	if g.cfg.HTTP == "" || err != nil {
		return err
	}
	if slim {
		return fmt.Errorf("http = %q: the slim build has no page; remove the key, or install the whole program", g.cfg.HTTP)
	}
	l, err := net.Listen("tcp", g.cfg.PageAddress())
	if err != nil {
		return fmt.Errorf("http = %q: %w; set it to a free port at an address of this host", g.cfg.HTTP, err)
	}
	g.viewers = netutil.LimitListener(l, maxViewers)
	g.closers = append(g.closers, g.viewers.Close)
	mux := g.probes()
	mux.Handle("/", page.Handler(token, (&views{status: g.Status}).of))
	g.page = &http.Server{Handler: mux, ReadTimeout: viewerTime, WriteTimeout: viewerTime, MaxHeaderBytes: 32 << 10}
	return nil
}

// probes returns a mux with /healthz and /readyz. Anybody may ask, so they name nothing.
func (g *Gateway) probes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := g.unready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	return mux
}

// unready says why traffic should not be sent here. A gateway that calls nobody is ready without
// a peer: behind a load balancer none could call it before.
func (g *Gateway) unready() (why error) {
	for _, p := range g.sortedPeers() {
		switch t := p.tunnel.Status(); {
		case t.Connected && p.fault(time.Since(g.since)) == nil:
			return nil
		case t.Endpoint != "":
			why = errors.New("no peer is up")
		}
	}
	return why
}

// A view is as much of a Status as the page shows at a time: one peer, and of the others
// whether they are up.
type view struct {
	Status
	Up     map[string]bool `json:"up"`
	Events []EventStatus   `json:"events"` // of all lanes
}

// views keep the last Status: to make one holds lanes up, and there may be many who ask.
type views struct {
	status func() Status

	mu   sync.Mutex
	last Status
	at   time.Time
}

// of returns the view of a peer; for an unknown name, of the first that is down, or else the first.
func (vs *views) of(name string) any {
	vs.mu.Lock()
	if time.Since(vs.at) >= viewLifetime {
		vs.last, vs.at = vs.status(), time.Now()
	}
	v := view{Status: vs.last, Up: map[string]bool{}}
	vs.mu.Unlock()
	var p PeerStatus
	for i, o := range v.Peers {
		v.Up[o.Name] = o.Up
		if i == 0 || o.Name == name || p.Name != name && p.Up && !o.Up {
			p = o
		}
	}
	p.Lanes, p.Devices = slices.Clone(p.Lanes), p.Devices[:min(len(p.Devices), viewRows)]
	for i := range p.Lanes {
		for _, e := range p.Lanes[i].Events {
			v.add(e)
		}
		p.Lanes[i].Events = nil
	}
	slices.SortStableFunc(v.Events, func(a, b EventStatus) int { return cmp.Compare(b.BytesIn, a.BytesIn) })
	v.Peers, v.Guests, v.Events = []PeerStatus{p}, nil, v.Events[:min(len(v.Events), viewRows)]
	return v
}

// add counts a lane's row, if it is of one event.
func (v *view) add(e EventStatus) {
	for i := range v.Events {
		if o := &v.Events[i]; o.Event == e.Event && o.Protocol == e.Protocol && o.Message == e.Message {
			o.Messages, o.BytesIn, o.BytesOut = o.Messages+e.Messages, o.BytesIn+e.BytesIn, o.BytesOut+e.BytesOut
			return
		}
	}
	if e.Event != "" {
		v.Events = append(v.Events, e)
	}
}
