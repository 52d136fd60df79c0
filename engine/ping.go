package engine

import (
	"context"
	"fmt"
	"sync"

	"sheaf/engine/internal/lane"
	"sheaf/tunnel"
)

// Ping asks a peer for a reply on each lane, and waits for 5 s at most. The error says that
// there is no peer of that name.
func (g *Gateway) Ping(ctx context.Context, name string) (Ping, error) {
	g.roster.Lock()
	p := g.peers[name]
	g.roster.Unlock()
	if p == nil {
		return Ping{}, fmt.Errorf("there is no peer %q; \"sheaf status\" lists them", name)
	}
	out := Ping{Lanes: make([]LanePing, len(p.lanes))}
	var errs [tunnel.NumClasses]error
	var all sync.WaitGroup
	for i, l := range p.lanes {
		all.Go(func() { out.Lanes[i].RTT, errs[i] = l.Ping(ctx) })
	}
	all.Wait()
	for i, err := range errs {
		out.Lanes[i].Class = tunnel.Class(i).String()
		if err != nil {
			out.Lanes[i].Error = err.Error()
		}
		if err == nil || err == lane.ErrNoEchoes {
			out.Link = p.tunnel.LatestRTT()
		}
	}
	if s := p.tunnel.Status(); s.Connected {
		out.Carrier, out.About = s.Carrier.String(), p.lanes[tunnel.ClassMessages].About()
	}
	return out, nil
}
