package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"sheaf/engine/internal/config"
	"sheaf/engine/internal/lane"
	"sheaf/engine/internal/limit"
	"sheaf/engine/internal/monitor"
	"sheaf/engine/internal/prefixmap"
	"sheaf/tunnel"
)

// peer is everything that the gateway keeps for one other gateway. Each field is either constant or
// safe for concurrent use.
type peer struct {
	name     string
	clock    clock
	tunnel   *tunnel.Peer
	lanes    [tunnel.NumClasses]*lane.Lane
	mismatch lane.Mismatch
	failover failoverState

	// These fields limit what the peer may do. reach is nil until configure is called.
	reach    atomic.Pointer[config.Reach]
	udpFlows udpFlows
	meter    limit.Meter
	budget   *limit.Budget

	// icmpReserve is the exception: outbound.mu guards it.
	icmpReserve limit.Bucket
	// rejectReserve is guarded by rejecter.mu.
	rejectReserve limit.Bucket

	// prefixMap holds nil unless the peer's addresses are translated. The lanes carry them untranslated.
	prefixMap atomic.Pointer[prefixmap.Map]

	// These fields feed the status report.
	refused   refusals
	devices   monitor.Devices
	symptoms  monitor.Symptoms
	lastHeard monitor.LastHeard
}

// refusals counts the packets that inbound drops.
type refusals struct{ source, reach, rate atomic.Uint64 }

func (r *refusals) load() Refusals {
	return Refusals{Source: r.source.Load(), Reach: r.reach.Load(), Rate: r.rate.Load()}
}

// configure applies the limits of the peer's table, with defaults from cfg.
func (p *peer) configure(cfg *Config, table *Peer) error {
	reach, err := config.ParseReach(table.Reach)
	if err != nil {
		return err
	}
	prefixMap, err := config.PeerMap(table)
	if err != nil {
		return err
	}
	p.prefixMap.Store(prefixMap)
	rate := config.PeerRate(cfg, table)
	p.meter.SetRate(limit.Rate{Packets: rate.Packets, Bytes: rate.Bytes, CPU: rate.Processor, Burst: rate.Burst.Duration})
	p.budget.SetSize(cmp.Or(table.Memory, cfg.Memory.Peer), config.Sizes(cfg))
	p.reach.Store(&reach)
	return nil
}

// fault returns why a lane is down, or nil if all lanes are up.
func (p *peer) fault() error {
	now := p.clock.now()
	for _, l := range p.lanes {
		if err := l.Fault(now); err != nil {
			return fmt.Errorf("%v lane: %w", l.Class, err)
		}
	}
	return nil
}

// probe blocks while the peer's connection or one of its lanes is stuck.
func (p *peer) probe() {
	p.tunnel.Status()
	for _, l := range p.lanes {
		l.Probe()
	}
}

// ping measures all lanes concurrently.
func (p *peer) ping(ctx context.Context) Ping {
	result := Ping{Lanes: make([]LanePing, len(p.lanes))}
	var errs [tunnel.NumClasses]error
	var all sync.WaitGroup
	for i, l := range p.lanes {
		all.Go(func() { result.Lanes[i].RTT, errs[i] = l.Ping(ctx) })
	}
	all.Wait()
	for i, err := range errs {
		result.Lanes[i].Class = tunnel.Class(i).String()
		if err != nil {
			result.Lanes[i].Error = err.Error()
		}
		if err == nil || errors.Is(err, lane.ErrNoEchoes) {
			result.Link = p.tunnel.LatestRTT()
		}
	}
	if link := p.tunnel.Status(); link.Connected {
		result.Carrier, result.About = link.Carrier.String(), p.lanes[tunnel.ClassMessages].About()
	}
	return result
}
