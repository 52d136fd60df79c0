package peers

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
	"sheaf/engine/split/estimate"
	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/tunnel"
)

// status returns a snapshot without what ReportCounters adds.
func (p *Peer) status() status.Peer {
	link := p.Tunnel.Status()
	s := status.Peer{
		Name: p.Name, About: p.Lanes[tunnel.ClassMessages].About(), Heard: p.pollHeard(link, p.Tunnel.Usage()),
	}
	p.reportLink(&s, link)
	s.Settings = p.Settings.Status()
	s.PreviousKey = link.PreviousKey
	if s.Up {
		s.Paths = p.Paths()
	}
	if fault := p.endpointFault.Load(); fault != nil {
		s.EndpointFault = *fault
	}
	return s
}

// Summary returns the peer's row in the peer list. It never waits for a lane.
func (p *Peer) Summary(allowed []netip.Prefix) status.PeerSummary {
	s := p.status()
	var t status.Totals
	p.addTotals(&t)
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
	row.Bill, row.PreviousBill = p.bills.BillsOf(&p.billMeter)
	row.PreviousKey = s.PreviousKey
	row.Settings = s.Settings
	row.Paths = s.Paths
	split := p.splitStatus()
	if split != nil {
		row.PacketMode = split.PacketMode
	}
	row.CrossingTLS = p.crossingTLS()
	if s.Up {
		reachability := p.reachability()
		row.Ways = p.ways(reachability.Logins)
		addProblems(&row, p.verdicts(reachability, split, row.Ways))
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

// ReportCounters adds the peer's counters and lanes to s. It stops waiting for busy lanes when
// timeout is closed.
func (p *Peer) ReportCounters(s *status.Peer, omitTopics bool, timeout <-chan struct{}) {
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
	s.Split = p.splitStatus()
	reportTraffic(s, lanes, p.Tunnel.Usage(), p.plainBytes())
	chargeTopics(s, lanes)
	p.reportAdvice(s)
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

// LinkBytes returns what the link has carried in both directions, without tunnel set-up.
func (p *Peer) LinkBytes() (n uint64) {
	for _, volume := range p.Tunnel.Usage() {
		n += volume.Bytes - min(volume.Kinds[tunnel.Handshakes], volume.Bytes)
	}
	return n
}

// reportTraffic adds the counters of the lanes and the transport to s.
func reportTraffic(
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

// reportLink adds the state of the connection to s, and the reason if the peer is down.
func (p *Peer) reportLink(s *status.Peer, link tunnel.PeerStatus) {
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

// pollHeard updates and returns the time at which the peer was last heard.
func (p *Peer) pollHeard(link tunnel.PeerStatus, usage tunnel.Usage) time.Time {
	var latest time.Duration
	for _, l := range p.Lanes {
		latest = max(latest, l.LastHeard())
	}
	var lastFrame time.Time
	if latest > 0 {
		lastFrame = p.Clock.Start.Add(latest)
	}
	return p.bills.Hear(&p.billMeter, p.lastHeard.Poll(link, usage[tunnel.Received].Packets, lastFrame))
}

// addTotals adds the peer's packet, link and set-up bytes to t, and brings its bill up to date.
func (p *Peer) addTotals(t *status.Totals) {
	before := *t
	t.Plain += p.plainBytes().Sum()
	for _, volume := range p.Tunnel.Usage() {
		t.Link += volume.Bytes
		t.Setup += volume.Kinds[tunnel.Handshakes]
	}
	p.bills.Count(&p.billMeter, status.Totals{
		Plain: t.Plain - before.Plain,
		Link:  t.Link - before.Link,
		Setup: t.Setup - before.Setup,
	})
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
func (set *Set) Statuses(peers []*Peer, tun *config.TUN, sel status.Selection) iter.Seq[status.Peer] {
	return func(yield func(status.Peer) bool) {
		deadline := time.Now().Add(snapshotTimeout)
		for _, p := range peers {
			wait := time.Until(deadline)
			if !sel.OmitTopics {
				wait = max(wait, topicsTimeout)
			}
			if !yield(set.statusOf(p, tun, sel, wait)) {
				return
			}
		}
	}
}

// statusOf returns a snapshot of a peer, and waits at most so long for its lanes.
func (set *Set) statusOf(p *Peer, tun *config.TUN, sel status.Selection, wait time.Duration) status.Peer {
	s := p.status()
	if !sel.OmitUnusedLanes || set.isActive(p) {
		ctx, cancel := context.WithTimeout(context.Background(), wait)
		defer cancel()
		p.ReportCounters(&s, sel.OmitTopics, ctx.Done())
		s.Recent = set.reportGrowth(p)
		s.Loss = p.loss.Ratio(s.Loss)
	}
	if s.Split != nil {
		s.Split.Keepalives = s.Split.Summarise(s.Recent)
	}
	s.Bill, s.PreviousBill = p.bills.BillsOf(&p.billMeter)
	s.Symptoms = p.Symptoms.Status(p.Clock.Now())
	s.Devices = p.Devices.Status()
	p.Attempts.Report(p.Clock.Now(), &s.Symptoms)
	if s.Up {
		reachability := p.reachability()
		s.Ways = p.ways(reachability.Logins)
		s.Verdicts = p.verdicts(reachability, s.Split, s.Ways)
		s.Clients = reachability.Clients()
		s.Servers = p.servers()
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

// snapshotTimeout is how long a report waits in total for lanes that are busy with a frame. Normal
// frames take a few milliseconds at most, but a peer can send expensive ones.
const snapshotTimeout = 100 * time.Millisecond

// topicsTimeout is how long a report with topics still waits for each peer after snapshotTimeout. Such a report of a
// fleet takes seconds, and would otherwise lack the topics of each lane that is in the middle of a normal frame.
const topicsTimeout = 20 * time.Millisecond
