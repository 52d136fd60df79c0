package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/internal/lane"
	"sheaf/tunnel"
)

// deviceLosses returns what was lost so far.
func (g *Gateway) deviceLosses() DeviceLosses {
	l := DeviceLosses{Malformed: g.malformed.Load()}
	if g.device != nil {
		t := g.device.Stats()
		l.Unsplit, l.Untaken = t.Unsplit, t.Refused
	}
	return l
}

// Status returns what there is to tell now, however long a frame takes: see patience.
func (g *Gateway) Status() Status {
	s := Status{
		Fingerprint: g.tunnel.Fingerprint().String(), Since: g.since, Uptime: time.Since(g.since),
		Secrets: g.secrets.status(), Guests: g.guests.status(), Memory: g.Memory(),
		Unroutable: g.unroutable.Load(), Losses: g.deviceLosses(), Strangers: g.tunnel.Refused(), Calls: g.tunnel.Calls(),
	}
	if g.device != nil {
		s.Device, s.Joined = g.device.Name(), g.device.Stats().Joined
		device, routes := g.faults()
		s.Faults = append(device, slices.Sorted(maps.Values(routes))...)
	}
	if g.stack != nil {
		stats := g.stack.Stats()
		s.Stack = &stats
	} else if g.aside != nil {
		stats := g.aside.Stats()
		s.Stack = &stats
	}
	if a := g.Addr(); a != nil {
		s.Listen = a.String()
	}
	for _, f := range g.fronts {
		s.TLSServers = append(s.TLSServers, f.status())
	}
	s.Saved, s.Month = g.saved(), g.account.Month()
	if c := g.tunnel.LastUnknown(); time.Since(c.At) < Recent {
		s.RefusedCall = c
	}
	s.Link.Sent, s.Link.Received = g.tunnel.Total()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, p := range g.sortedPeers() {
		s.Peers = append(s.Peers, g.peerStatus(p, ctx.Done()))
	}
	return s
}

func (g *Gateway) peerStatus(p *peer, late <-chan struct{}) PeerStatus {
	t := p.tunnel.Status()
	s := PeerStatus{
		Name: p.name, Fingerprint: t.Fingerprint.String(), Endpoint: t.Endpoint, Dialed: t.Dialed, Attempts: t.Attempts, Connected: t.Connected, Since: t.Since,
		Refusals: p.refused.load(), Throttled: p.meter.Throttled(), Memory: p.budget.Status(),
	}
	s.Refused = s.Refusals.Source + s.Refusals.Reach + s.Refusals.Rate
	s.Plain = g.cfg.TUN.Plain() && !p.failover.tunnelled.Load()
	s.Symptoms = p.symptoms.status(time.Since(g.since))
	err := t.LastError
	if mismatch := p.mismatch.Err(); mismatch != nil && t.Attempts == 0 {
		err = mismatch
	} else if t.Connected {
		if fault := p.fault(time.Since(g.since)); fault != nil {
			err = fault
		} else {
			s.Up = true
		}
	}
	if t.Connected {
		s.Carrier, s.Remote, s.RTT = t.Carrier.String(), t.Remote.String(), t.RTT
	}
	if err != nil {
		s.Error = err.Error()
	}
	if !s.Up {
		s.Cause = CauseOf(err)
	}
	for _, a := range g.Routes() {
		if a.Peer == p.name {
			s.Allowed = append(s.Allowed, a.Prefix.String())
		}
	}
	var all lane.LinkUsage
	for _, l := range p.lanes {
		snapshot := l.Snapshot(late)
		sent, got := &snapshot.Sent, snapshot.Received
		all.Add(snapshot.Link)
		s.Unsaved.Encrypted += sent.Encrypted
		s.Unsaved.Verbatim += sent.In[aggregate.PartVerbatim]
		s.Unsaved.Unlike += sent.Unlike
		addTraffic(&s.Sent, Traffic{Packets: sent.Packets, Bytes: sent.BytesIn, Frames: sent.Frames, BytesFrames: sent.BytesFrames})
		addTraffic(&s.Received, Traffic{Packets: got.Packets, Bytes: got.Bytes, Frames: got.Frames, BytesFrames: got.BytesFrames})
		s.Lanes = append(s.Lanes, snapshot.Status)
	}
	usage := p.tunnel.Usage()
	setLink(&s.Sent, usage[tunnel.Sent], all.Bytes[tunnel.Sent])
	setLink(&s.Received, usage[tunnel.Received], all.Bytes[tunnel.Received])
	s.Datagrams = all.Datagrams
	s.About = p.lanes[tunnel.ClassMessages].About()
	s.Heard, s.NotPreferred, s.Devices = g.heard(p, t, usage), t.NotPreferred, p.devices.status()
	return s
}

// fault returns what is wrong with the lanes, or nil.
func (p *peer) fault(now time.Duration) error {
	for _, l := range p.lanes {
		if err := l.Fault(now); err != nil {
			return fmt.Errorf("%v lane: %w", l.Class, err)
		}
	}
	return nil
}

func addTraffic(t *Traffic, o Traffic) {
	t.Packets += o.Packets
	t.Bytes += o.Bytes
	t.Frames += o.Frames
	t.BytesFrames += o.BytesFrames
}

// setLink puts together what a peer's carriers and its lanes have counted of one direction.
func setLink(t *Traffic, v tunnel.Volume, lanes lane.FrameBytes) {
	t.BytesWire, t.CarrierPackets = v.Bytes, v.Packets
	rest := v.Bytes
	take := func(n uint64) uint64 {
		n = min(n, rest) // lanes count what they write, which in an outage may never leave
		rest -= n
		return n
	}
	t.Link = LinkBytes{
		Handshakes:       take(v.Kinds[tunnel.Handshakes]),
		Keepalives:       take(v.Kinds[tunnel.Keepalives]),
		Acknowledgements: take(v.Kinds[tunnel.Acknowledgements] + lanes.Reports),
		Retransmissions:  take(v.Kinds[tunnel.Retransmissions] + lanes.Repeated),
		Frames:           take(lanes.Frames),
		Headers:          take(v.Bytes),
	}
}

// patience is how long a Status gives all lanes together to count. Frames of real traffic
// take some microseconds to some milliseconds; a peer may send others.
const patience = 100 * time.Millisecond
