package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/internal/status"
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

// tlsStatus returns what there is to tell of counters.
func tlsStatus(s *seal.Stats) TLSStatus {
	out := TLSStatus{
		Connections: s.Connections, Records: s.Records, Bytes: s.Bytes,
		Carried: make(map[string]uint64), Suites: s.SuiteNames(),
	}
	for why := range seal.NumCarried {
		out.Carried[why.String()] = s.Carried[why]
	}
	return out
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
	s.Saved, s.Month = g.saved(), g.month.status()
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
		Refusals: p.refused.load(), Throttled: p.meter.throttled(), Memory: g.ledger.status(&p.budget),
	}
	s.Refused = s.Refusals.Source + s.Refusals.Reach + s.Refusals.Rate
	s.Plain = g.cfg.TUN.Plain() && !p.failover.tunnelled.Load()
	s.Symptoms = p.symptoms.status(time.Since(g.since))
	err := t.LastError
	if mismatch := p.mismatch.why(); mismatch != nil && t.Attempts == 0 {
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
	var all carried
	for _, l := range p.lanes {
		sent, got, c := l.snapshot(late)
		all.add(c)
		s.Unsaved.Encrypted += sent.Encrypted
		s.Unsaved.Verbatim += sent.In[aggregate.PartVerbatim]
		s.Unsaved.Unlike += sent.Unlike
		addTraffic(&s.Sent, Traffic{Packets: sent.Packets, Bytes: sent.BytesIn, Frames: sent.Frames, BytesFrames: sent.BytesFrames})
		addTraffic(&s.Received, Traffic{Packets: got.Packets, Bytes: got.Bytes, Frames: got.Frames, BytesFrames: got.BytesFrames})
		s.Lanes = append(s.Lanes, g.laneStatus(l, &sent))
	}
	usage := p.tunnel.Usage()
	setLink(&s.Sent, usage[tunnel.Sent], all.ways[tunnel.Sent])
	setLink(&s.Received, usage[tunnel.Received], all.ways[tunnel.Received])
	s.Datagrams = all.datagrams
	s.About = p.lanes[tunnel.ClassMessages].about()
	s.Heard, s.NotPreferred, s.Devices = g.heard(p, t, usage), t.NotPreferred, p.devices.status()
	return s
}

// fault returns what is wrong with the lanes, or nil.
func (p *peer) fault(now time.Duration) error {
	for _, l := range p.lanes {
		if err := l.health.fault(now); err != nil {
			return fmt.Errorf("%v lane: %w", l.class, err)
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

func (g *Gateway) laneStatus(l *laneRunner, sent *aggregate.Stats) LaneStatus {
	s := LaneStatus{
		Class: l.class.String(), Epochs: l.epochs.Load(),
		Packets: sent.Packets, Waited: sent.Waited, Longest: sent.Longest,
		P50: min(l.waits.percentile(50), sent.Longest), P99: min(l.waits.percentile(99), sent.Longest), Ends: l.health.history(),
		Verbatim: sent.Verbatim, Contexts: sent.Contexts, Evicted: sent.Evicted,
		Messages: map[MessageKind]uint64{},
		Flushes:  map[string]uint64{}, Hits: map[string]uint64{}, Where: map[string]WhereTotal{},
	}
	s.Dropped, s.DroppedBytes = l.queue.drops()
	if err := l.health.last(); err != nil {
		s.Ended = err.Error()
	}
	if err := l.health.fault(time.Since(g.since)); err != nil {
		s.Fault = err.Error()
	} else {
		s.Up = true
	}
	for _, r := range aggregate.Reasons() {
		s.Flushes[r.String()] = sent.Flush(r)
	}
	for h := range aggregate.NumHits {
		s.Hits[h.String()] = sent.Hits[h]
	}
	for p := range aggregate.NumParts {
		s.Where[p.String()] = WhereTotal{BytesIn: sent.In[p], BytesOut: sent.Out[p]}
	}
	for k, e := range sent.Messages {
		s.Events = append(s.Events, EventStatus{
			Protocol: g.registry.Name(k.Protocol), Encrypted: g.registry.Encrypted(k.Protocol), Message: g.registry.MessageName(k.Protocol, k.Name), Event: eventText(k.Event), Rest: k.Rest,
			Messages: e.Messages, BytesIn: e.BytesIn, BytesOut: e.BytesOut,
		})
	}
	for _, e := range s.Events {
		s.Messages[MessageKind{Protocol: e.Protocol, Message: e.Message}] += e.Messages
	}
	s.Events = status.TopEvents(s.Events)
	s.TLS = tlsStatus(&sent.TLS)
	return s
}

// eventText returns an event as text: one that is not UTF-8 is quoted.
func eventText(event string) string {
	if utf8.ValidString(event) {
		return event
	}
	return strconv.Quote(event)
}
