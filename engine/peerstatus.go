package engine

import (
	"net/netip"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/internal/lane"
	"sheaf/engine/internal/status"
	"sheaf/tunnel"
)

// status returns a snapshot without what reportCounters adds.
func (p *peer) status() PeerStatus {
	link := p.tunnel.Status()
	s := PeerStatus{
		Name: p.name, About: p.lanes[tunnel.ClassMessages].About(), Heard: p.pollHeard(link, p.tunnel.Usage()),
	}
	p.reportLink(&s, link)
	return s
}

// summary returns the peer's row in the peer list. It never waits for a lane.
func (p *peer) summary(allowed []netip.Prefix) PeerSummary {
	s := p.status()
	var t status.Totals
	p.addTotals(&t)
	for _, volume := range p.tunnel.Usage() {
		t.Link += volume.Bytes
	}
	row := PeerSummary{
		Name: s.Name, Fingerprint: s.Fingerprint, State: s.Condition(), Remote: s.Remote, Heard: s.Heard, Allowed: allowed,
		Plain: t.Plain, Link: t.Link - min(t.Setup, t.Link),
	}
	if s.About != nil {
		row.Version = s.About.Program
	}
	return row
}

// reportCounters adds the peer's counters and lanes to s. It stops waiting for busy lanes when
// timeout is closed.
func (p *peer) reportCounters(s *PeerStatus, timeout <-chan struct{}) {
	s.Refusals, s.Throttled, s.Memory = p.refused.load(), p.meter.Throttled(), p.budget.Status()
	s.Refused = s.Refusals.Source + s.Refusals.Reach + s.Refusals.Rate
	var lanes [tunnel.NumClasses]*lane.Snapshot
	for class, l := range p.lanes {
		lanes[class] = l.Snapshot(timeout)
	}
	reportTraffic(s, lanes, p.tunnel.Usage())
}

// reportTraffic adds the counters of the lanes and the transport to s.
func reportTraffic(s *PeerStatus, lanes [tunnel.NumClasses]*lane.Snapshot, usage tunnel.Usage) {
	var frames lane.LinkUsage
	for _, l := range lanes {
		addLane(s, l)
		frames.Add(l.Link)
	}
	setLinkBytes(&s.Sent, usage[tunnel.Sent], frames.Bytes[tunnel.Sent])
	setLinkBytes(&s.Received, usage[tunnel.Received], frames.Bytes[tunnel.Received])
	s.Datagrams = frames.Datagrams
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
