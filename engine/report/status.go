package report

import (
	"cmp"
	"context"
	"iter"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/config"
	"sheaf/engine/health"
	"sheaf/engine/lane"
	"sheaf/engine/routing/peers"
	"sheaf/engine/split/estimate"
	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/tunnel"
)

// briefStatus returns a snapshot without what AddCounters adds.
func briefStatus(p *peers.Peer) status.Peer {
	link := p.Tunnel.Status()
	s := status.Peer{
		Name: p.Name, About: p.Lanes[tunnel.ClassMessages].About(), Heard: p.PollHeard(link, p.Tunnel.Usage()),
	}
	addLink(p, &s, link)
	s.Settings = p.Settings.Status()
	s.PreviousKey = link.PreviousKey
	if s.Up {
		s.Paths = p.Paths()
	}
	if fault := p.EndpointFault.Load(); fault != nil {
		s.EndpointFault = *fault
	}
	return s
}

// Summary returns the peer's row in the peer list. It never waits for a lane.
func Summary(p *peers.Peer, allowed []netip.Prefix) status.PeerSummary {
	s := briefStatus(p)
	var t status.Totals
	p.AddTotals(&t)
	row := status.PeerSummary{
		Name:        s.Name,
		Fingerprint: s.Fingerprint,
		State:       s.Condition(),
		Remote:      s.Remote,
		Heard:       s.Heard,
		Allowed:     allowed,
		Plain:       t.Plain,
		Link:        t.Link - min(t.Setup, t.Link),
	}
	row.Bill, row.PreviousBill = p.Bills()
	row.PreviousKey = s.PreviousKey
	row.Settings = s.Settings
	row.Paths = s.Paths
	split := p.SplitStatus()
	if split != nil {
		row.PacketMode = split.PacketMode
	}
	row.CrossingTLS = crossingTLS(p)
	if s.Up {
		reachability := reachabilityOf(p)
		row.Ways = countWays(p, reachability.Logins)
		addProblems(&row, judge(p, reachability, split, row.Ways))
	} else {
		row.Reason = statustext.DownReason(&s)
	}
	row.Warning = cmp.Or(row.Warning, s.EndpointFault)
	if s.About != nil {
		row.Version = s.About.Program
	}
	return row
}

// addProblems sums up a peer's verdicts in its row.
func addProblems(row *status.PeerSummary, verdicts []status.Verdict) {
	for _, v := range verdicts {
		if v.Answer != status.AnswerNo {
			continue
		}
		if row.Warning == "" {
			row.Warning = v.Text
			row.Commands = v.Commands
		}
		row.IsFailing = row.IsFailing || v.IsFailure
		if !slices.Contains(row.Problems, v.Question) {
			row.Problems = append(row.Problems, v.Question)
		}
	}
}

// AddCounters adds the peer's counters and lanes to s. It stops waiting for busy lanes when
// timeout is closed.
func AddCounters(p *peers.Peer, s *status.Peer, omitTopics bool, timeout <-chan struct{}) {
	s.Refusals = p.Refused.Load()
	s.Throttled = p.Meter.Throttled()
	s.Memory = p.Budget.Status()
	s.Refused = s.Refusals.Source + s.Refusals.Reach + s.Refusals.Rate
	var lanes [tunnel.NumClasses]*lane.Snapshot
	for class, l := range p.Lanes {
		if omitTopics {
			lanes[class] = l.BriefSnapshot(timeout)
		} else {
			lanes[class] = l.Snapshot(timeout)
		}
	}
	s.Split = p.SplitStatus()
	addTraffic(s, lanes, p.Tunnel.Usage(), p.PlainBytes())
	chargeTopics(s, lanes)
	addAdvice(p, s)
}

// chargeTopics divides the overhead of the frames among the topics, by their shares of the link's
// packets. A small message that travels alone costs far more than its bytes.
func chargeTopics(s *status.Peer, lanes [tunnel.NumClasses]*lane.Snapshot) {
	var perPacket [2]float64
	for d, link := range [...]status.LinkBytes{tunnel.Sent: s.Sent.Link, tunnel.Received: s.Received.Link} {
		overhead := float64(link.Frames + link.Headers + link.Retransmissions)
		packets := 0.0
		for _, l := range lanes {
			overhead -= l.Content[d].Bytes
			packets += l.Content[d].LinkPackets
		}
		perPacket[d] = max(overhead, 0) / max(packets, 1)
	}
	for i := range s.Lanes {
		for d, events := range [...][]status.Event{
			tunnel.Sent:     s.Lanes[i].Events,
			tunnel.Received: s.Lanes[i].ReceivedEvents,
		} {
			for k := range events {
				events[k].BytesLink = events[k].BytesOut + events[k].LinkPackets*perPacket[d]
			}
		}
	}
}

// addTraffic adds the counters of the lanes and the transport to s.
func addTraffic(
	s *status.Peer, lanes [tunnel.NumClasses]*lane.Snapshot, usage tunnel.Usage, plain estimate.Volume,
) {
	var frames lane.LinkUsage
	for _, l := range lanes {
		addLane(s, l)
		frames.Add(l.Link)
	}
	s.Sent.Bytes, s.Received.Bytes = plain[tunnel.Sent], plain[tunnel.Received]
	setLinkBytes(&s.Sent, usage[tunnel.Sent], frames.Bytes[tunnel.Sent])
	setLinkBytes(&s.Received, usage[tunnel.Received], frames.Bytes[tunnel.Received])
	s.Datagrams = frames.Datagrams
}

// addLink adds the state of the connection to s, and the reason if the peer is down.
func addLink(p *peers.Peer, s *status.Peer, link tunnel.PeerStatus) {
	s.Fingerprint = link.Fingerprint.String()
	s.Endpoint = link.Endpoint
	s.Dialed = link.Dialed
	s.Connected = link.Connected
	s.Since = link.Since
	s.Attempts = link.Attempts
	s.NotPreferred = link.NotPreferred
	s.State = string(link.State)
	s.NextAttempt = link.NextAttempt
	s.Loss = link.Path.Loss
	s.Rate = 8 * uint64(link.Path.Rate)
	if link.Connected {
		s.Carrier = link.Carrier.String()
		s.Remote = link.Remote.String()
		s.RTT = link.RTT
	}
	err := link.LastError
	switch mismatch, fault := p.Mismatch.Err(), p.Fault(); {
	case mismatch != nil && (link.Attempts == 0 || link.Deferred == tunnel.ReasonVersion):
		err = mismatch
	case link.Connected && fault != nil:
		err = fault
	case link.Connected:
		s.Up = true
	}
	if err != nil {
		s.Error = health.PeerErrorText(err)
	}
	if g := p.Role.Group.Load(); g != nil {
		s.Group = g.Name
	}
	if !s.Up && !s.Standby() {
		s.Cause = lane.CauseOf(err)
	}
}

func addLane(s *status.Peer, l *lane.Snapshot) {
	s.Lanes = append(s.Lanes, l.Status)
	s.Unsaved.Encrypted += l.Sent.Encrypted
	s.Unsaved.Verbatim += l.Sent.In[aggregate.PartVerbatim]
	s.Unsaved.Unlike += l.Sent.Unlike
	s.Sent.Packets += l.Sent.Packets
	s.Sent.Frames += l.Sent.Frames
	s.Sent.BytesFrames += l.Sent.BytesFrames
	s.Received.Packets += l.Received.Packets
	s.Received.Frames += l.Received.Frames
	s.Received.BytesFrames += l.Received.BytesFrames
}

// setLinkBytes combines what the transport and the lanes have counted in one direction.
func setLinkBytes(t *status.Traffic, transport tunnel.Volume, lanes lane.FrameBytes) {
	t.BytesWire = transport.Bytes
	t.CarrierPackets = transport.Packets
	rest := transport.Bytes
	take := func(n uint64) uint64 {
		n = min(n, rest) // Lanes count what they write, which may never be sent during an outage.
		rest -= n
		return n
	}
	t.Link = status.LinkBytes{
		Handshakes:       take(transport.Kinds[tunnel.Handshakes]),
		Keepalives:       take(transport.Kinds[tunnel.Keepalives]),
		Acknowledgements: take(transport.Kinds[tunnel.Acknowledgements] + lanes.Reports),
		Retransmissions:  take(transport.Kinds[tunnel.Retransmissions] + lanes.Repeated),
		Frames:           take(lanes.Frames),
		Headers:          take(transport.Bytes),
	}
}

// Statuses yields a snapshot of each peer, which it takes only when it is needed. The [tun] table may be nil.
// The names in the selection are ignored.
func Statuses(set *peers.Set, selected []*peers.Peer, tun *config.TUN, sel status.Selection) iter.Seq[status.Peer] {
	return func(yield func(status.Peer) bool) {
		deadline := time.Now().Add(peers.SnapshotTimeout)
		for _, p := range selected {
			wait := time.Until(deadline)
			if !sel.OmitTopics {
				wait = max(wait, topicsTimeout)
			}
			if !yield(statusOf(set, p, tun, sel, wait)) {
				return
			}
		}
	}
}

// statusOf returns a snapshot of a peer, and waits at most so long for its lanes.
func statusOf(set *peers.Set, p *peers.Peer, tun *config.TUN, sel status.Selection, wait time.Duration) status.Peer {
	s := briefStatus(p)
	if !sel.OmitUnusedLanes || set.IsActive(p) {
		ctx, cancel := context.WithTimeout(context.Background(), wait)
		defer cancel()
		AddCounters(p, &s, sel.OmitTopics, ctx.Done())
		s.Recent = recentGrowth(set, p)
		s.Loss = p.Loss.Ratio(s.Loss)
	}
	if s.Split != nil {
		s.Split.Keepalives = s.Split.Summarise(s.Recent)
	}
	s.Bill, s.PreviousBill = p.Bills()
	s.Symptoms = p.Symptoms.Status(p.Clock.Now())
	s.Devices = p.Devices.Status()
	p.Attempts.Report(p.Clock.Now(), &s.Symptoms)
	if s.Up {
		reachability := reachabilityOf(p)
		s.Ways = countWays(p, reachability.Logins)
		s.Verdicts = judge(p, reachability, s.Split, s.Ways)
		s.Clients = reachability.Clients()
		s.Servers = serversOf(p)
		s.Reached = reachability.Reached()
	}
	if link := p.Tunnel.Status(); link.Rival != nil { // A clone that waits sends no more Hellos.
		s.Symptoms.Clones = []string{link.Remote.String(), link.Rival.String()}
		slices.Sort(s.Symptoms.Clones)
	}
	s.Withdrawn = tun.WithdrawsRoutes() && !p.Role.Tunnelled.Load()
	s.Plain = tun.Plain() && s.Withdrawn && !p.Role.Spare.Load()
	allowed := set.Allowed(p)
	s.Addresses = set.TunnelAddresses(allowed)
	for _, prefix := range allowed {
		s.Allowed = append(s.Allowed, prefix.String())
	}
	return s
}

// topicsTimeout is how long a report with topics still waits for each peer after [peers.SnapshotTimeout]. Such a
// report of a fleet takes seconds, and would otherwise lack the topics of each lane that is in the middle of a
// normal frame.
const topicsTimeout = 20 * time.Millisecond

// Sum presents a sum as a peer without a name.
func Sum(s *peers.Sum) status.Peer {
	var lanes [tunnel.NumClasses]*lane.Snapshot
	for class := range lanes {
		lanes[class] = s.Lanes[class].Snapshot(tunnel.Class(class))
	}
	sum := s.Own
	addTraffic(&sum, lanes, s.Usage, s.Plain)
	return sum
}
