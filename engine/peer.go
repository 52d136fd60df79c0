package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/internal/config"
	"sheaf/engine/internal/lane"
	"sheaf/engine/internal/limit"
	"sheaf/engine/internal/monitor"
	"sheaf/engine/internal/prefixmap"
	"sheaf/engine/internal/status"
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

// status returns a snapshot. It stops waiting for busy lanes when timeout is closed.
func (p *peer) status(timeout <-chan struct{}) PeerStatus {
	link := p.tunnel.Status()
	s := PeerStatus{
		Name: p.name, About: p.lanes[tunnel.ClassMessages].About(),
		Refusals: p.refused.load(), Throttled: p.meter.Throttled(), Memory: p.budget.Status(),
		Symptoms: p.symptoms.Status(p.clock.now()), Devices: p.devices.Status(),
	}
	s.Refused = s.Refusals.Source + s.Refusals.Reach + s.Refusals.Rate
	p.reportLink(&s, link)
	var frames lane.LinkUsage
	for _, l := range p.lanes {
		snapshot := l.Snapshot(timeout)
		addLane(&s, snapshot)
		frames.Add(snapshot.Link)
	}
	usage := p.tunnel.Usage()
	setLinkBytes(&s.Sent, usage[tunnel.Sent], frames.Bytes[tunnel.Sent])
	setLinkBytes(&s.Received, usage[tunnel.Received], frames.Bytes[tunnel.Received])
	s.Datagrams, s.Heard = frames.Datagrams, p.pollHeard(link, usage)
	return s
}

// reportLink adds the state of the connection to s, and the reason if the peer is down.
func (p *peer) reportLink(s *PeerStatus, link tunnel.PeerStatus) {
	s.Fingerprint, s.Endpoint, s.Dialed = link.Fingerprint.String(), link.Endpoint, link.Dialed
	s.Connected, s.Since, s.Attempts, s.NotPreferred = link.Connected, link.Since, link.Attempts, link.NotPreferred
	s.State, s.NextAttempt = string(link.State), link.NextAttempt
	s.Loss, s.Rate = link.Path.Loss, 8*uint64(link.Path.Rate)
	if link.Connected {
		s.Carrier, s.Remote, s.RTT = link.Carrier.String(), link.Remote.String(), link.RTT
	}
	err := link.LastError
	switch mismatch, fault := p.mismatch.Err(), p.fault(); {
	case mismatch != nil && link.Attempts == 0:
		err = mismatch
	case link.Connected && fault != nil:
		err = fault
	case link.Connected:
		s.Up = true
	}
	if err != nil {
		s.Error = err.Error()
	}
	if g := p.failover.group.Load(); g != nil {
		s.Group = g.name
	}
	if !s.Up && !s.Standby() {
		s.Cause = lane.CauseOf(err)
	}
}

// pollHeard updates and returns the time at which the peer was last heard.
func (p *peer) pollHeard(link tunnel.PeerStatus, usage tunnel.Usage) time.Time {
	var latest time.Duration
	for _, l := range p.lanes {
		latest = max(latest, l.LastHeard())
	}
	var lastFrame time.Time
	if latest > 0 {
		lastFrame = p.clock.start.Add(latest)
	}
	return p.lastHeard.Poll(link, usage[tunnel.Received].Packets, lastFrame)
}

// addTotals adds the peer's packet bytes and set-up bytes to t.
func (p *peer) addTotals(t *status.Totals) {
	for _, l := range p.lanes {
		t.Plain += l.PacketBytes()
	}
	for _, volume := range p.tunnel.Usage() {
		t.Setup += volume.Kinds[tunnel.Handshakes]
	}
}

func addLane(s *PeerStatus, l *lane.Snapshot) {
	s.Lanes = append(s.Lanes, l.Status)
	s.Unsaved.Encrypted += l.Sent.Encrypted
	s.Unsaved.Verbatim += l.Sent.In[aggregate.PartVerbatim]
	s.Unsaved.Unlike += l.Sent.Unlike
	s.Sent.Packets += l.Sent.Packets
	s.Sent.Bytes += l.Sent.BytesIn
	s.Sent.Frames += l.Sent.Frames
	s.Sent.BytesFrames += l.Sent.BytesFrames
	s.Received.Packets += l.Received.Packets
	s.Received.Bytes += l.Received.Bytes
	s.Received.Frames += l.Received.Frames
	s.Received.BytesFrames += l.Received.BytesFrames
}

// setLinkBytes combines what the transport and the lanes have counted in one direction.
func setLinkBytes(t *Traffic, transport tunnel.Volume, lanes lane.FrameBytes) {
	t.BytesWire, t.CarrierPackets = transport.Bytes, transport.Packets
	rest := transport.Bytes
	take := func(n uint64) uint64 {
		n = min(n, rest) // Lanes count what they write, which may never be sent during an outage.
		rest -= n
		return n
	}
	t.Link = LinkBytes{
		Handshakes:       take(transport.Kinds[tunnel.Handshakes]),
		Keepalives:       take(transport.Kinds[tunnel.Keepalives]),
		Acknowledgements: take(transport.Kinds[tunnel.Acknowledgements] + lanes.Reports),
		Retransmissions:  take(transport.Kinds[tunnel.Retransmissions] + lanes.Repeated),
		Frames:           take(lanes.Frames),
		Headers:          take(transport.Bytes),
	}
}
