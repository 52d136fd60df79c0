//go:build !slim && !demo

package admin

import (
	"cmp"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// slim is true in the slim build and in that of `make demo`, which have neither metrics nor the page.
const slim = false

func metricsHandler(g Reporter, summary bool) http.Handler {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		&collector{source: g, summary: summary})
	return promhttp.HandlerFor(reg, promhttp.HandlerOpts{})
}

// collector converts status snapshots to Prometheus metrics.
type collector struct {
	source Reporter
	// summary replaces most series of single peers with their sum, which has an empty peer label.
	summary bool

	mu sync.Mutex
	// reported holds the last values of transportBytes by label.
	reported map[[3]string]uint64
}

// Describe sends nothing, because the set of metrics depends on the configuration.
func (*collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements [prometheus.Collector].
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	s := c.source.Overview()
	out := scrape(ch)
	out.gateway(&s)
	rows := c.source.PeerSummaries()
	out.peerStates(rows, c.summary)
	out.ways(rows, c.summary)
	out.bills(rows, s.Bills, c.summary)
	if s.Bills != nil {
		out.billingMonth(&s.Bills.Current)
	}
	var peers []status.Peer
	if c.summary {
		peers = []status.Peer{c.source.PeerSum()}
		out.siteBills(rows)
	} else {
		peers, _ = c.source.Peers(status.Selection{OmitTopics: true}) // Only an unknown name is an error.
	}
	for i := range peers {
		out.counters(&peers[i])
		if !c.summary {
			out.link(&peers[i])
		}
	}
	c.transportBytes(out, peers)
	for _, u := range s.Upstreams {
		out.count(upstreamConnections, u.Answered, u.Servers[0], "answered")
		out.counts(upstreamConnections, u.Failed, u.Servers[0])
	}
	if s.Identities != nil {
		for _, e := range s.Identities.Expiries {
			out.gauge(identityExpiry, float64(e.Until.Unix()), e.Peer)
		}
	}
	for i := range s.TLSServers {
		out.tlsServer(&s.TLSServers[i])
	}
	if s.Month != nil {
		out.month(s.Month, s.Bills)
	}
	if s.Stack != nil {
		out.stack(s.Stack)
	}
	if s.Secrets != nil {
		out.secrets(s.Secrets)
	}
	if s.Guests != nil {
		out.guests(s.Guests)
	}
}

// transportBytes reports the link bytes by purpose. A received frame counts as headers until it is
// decoded, so that figure can fall. Prometheus would see a counter reset, so it is held instead.
func (c *collector) transportBytes(out scrape, peers []status.Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.reported
	c.reported = map[[3]string]uint64{}
	for i := range peers {
		for direction, t := range directions(&peers[i]) {
			for kind, n := range t.Link.All {
				labels := [3]string{peers[i].Name, direction, kind}
				if previous[labels] <= t.BytesWire { // Otherwise the peer was removed and added again.
					n = max(n, previous[labels])
				}
				c.reported[labels] = n
				out.count(transportBytes, n, labels[:]...)
			}
		}
	}
}

func directions(p *status.Peer) map[string]*status.Traffic {
	return map[string]*status.Traffic{"sent": &p.Sent, "received": &p.Received}
}

// scrape receives the metrics of one request.
type scrape chan<- prometheus.Metric

func (out scrape) count(d *prometheus.Desc, n uint64, labels ...string) {
	out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
}

func (out scrape) gauge(d *prometheus.Desc, v float64, labels ...string) {
	out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

func (out scrape) flag(d *prometheus.Desc, set bool, labels ...string) {
	v := 0.0
	if set {
		v = 1
	}
	out.gauge(d, v, labels...)
}

// counts reports one counter per map entry, with the key as the last label.
func (out scrape) counts(d *prometheus.Desc, byLabel map[string]uint64, labels ...string) {
	for last, n := range byLabel {
		out.count(d, n, append(labels, last)...)
	}
}

func (out scrape) gateway(s *status.Gateway) {
	out.count(linkBytes, s.Link.Sent, "sent")
	out.count(linkBytes, s.Link.Received, "received")
	out.count(unroutable, s.Unroutable)
	out.gauge(memoryLimit, float64(s.Memory.Limit))
	out.gauge(memoryUsed, float64(s.Memory.Used))
	out.flag(memoryFull, s.Memory.RefusesPeers, "peers")
	out.flag(memoryFull, s.Memory.RefusesSplit, "split")
	out.count(memoryRefused, s.Memory.Refused)
	out.flag(peerFaults, len(s.PeerFaults) > 0)
	out.flag(monthFaults, (s.Month != nil && s.Month.Fault != "") || (s.Bills != nil && s.Bills.Fault != ""))
	out.flag(draining, s.Draining)
	out.flag(unhealthy, s.Unhealthy != "")
	out.gauge(tunFaults, float64(len(s.Faults)))
	out.counts(tunLost, s.Losses.Reasons())
	out.count(tunJoined, s.Joined)
	for transport, n := range s.Calls {
		out.gauge(halfOpen, float64(n.HalfOpen), transport)
		out.count(retries, n.Retries, transport)
		out.counts(incoming, map[string]uint64{
			"accepted":   n.Accepted,
			"refused":    n.Refused,
			"evicted":    n.Evicted,
			"busy":       n.Busy,
			"unfinished": n.Unfinished,
		}, transport)
	}
}

func (out scrape) month(m *status.Month, bills *status.Bills) {
	out.gauge(monthBytes, float64(m.Bytes))
	if m.Forecast.Bytes > 0 {
		out.gauge(monthForecast, float64(m.Forecast.Bytes))
	}
	if m.Tariff.Budget > 0 {
		out.gauge(monthBudget, float64(m.Tariff.Budget))
	}
	switch {
	case bills != nil && bills.Current.HasOwnPrices:
		for _, c := range bills.Current.Costs {
			out.gauge(monthCost, c.Cost, c.Currency)
		}
	case m.Tariff.Currency != "":
		out.gauge(monthCost, m.Money, m.Tariff.Currency)
	}
}

// bills reports each peer's bill or, in summary mode, their sum. The peers that are over budget are
// named in both modes, so that one alert rule serves both.
func (out scrape) bills(peers []status.PeerSummary, all *status.Bills, summary bool) {
	for i := range peers {
		name := peers[i].Name
		b := &peers[i].Bill
		if b.OverBudget {
			out.gauge(billOverBudget, 1, name)
		}
		if summary {
			continue
		}
		out.usage(name, &b.Usage)
		if b.Budget > 0 {
			out.gauge(billBudget, float64(b.Budget), name)
		}
		if b.Currency != "" {
			out.gauge(billCost, b.Cost, name, b.Currency)
		}
	}
	if summary && all != nil {
		out.usage("", &all.Current.Usage)
		for _, c := range all.Current.Costs {
			out.gauge(billCost, c.Cost, "", c.Currency)
		}
	}
}

// billingMonth reports which period the bills cover. Its labels let Prometheus keep the bills of a hub that is gone
// until their month ends, and tell them from those of a new hub at the same address.
func (out scrape) billingMonth(b *status.FleetBill) {
	if !b.End.IsZero() {
		out.gauge(billEnd, float64(b.End.Unix()),
			b.Start.UTC().Format(time.DateOnly), b.Since.UTC().Format(time.RFC3339))
	}
}

// maxSiteBills limits the peers whose bills are reported in summary mode, so that a scrape of a large
// fleet stays small.
const maxSiteBills = 500

// siteBills reports the bills with the highest forecasts. It leaves out peers without traffic.
func (out scrape) siteBills(peers []status.PeerSummary) {
	var billed []*status.PeerSummary
	for i := range peers {
		if peers[i].Bill.Link > 0 {
			billed = append(billed, &peers[i])
		}
	}
	slices.SortFunc(billed, func(a, b *status.PeerSummary) int {
		return cmp.Or(cmp.Compare(b.Bill.Forecast, a.Bill.Forecast), cmp.Compare(a.Name, b.Name))
	})
	for _, p := range billed[:min(len(billed), maxSiteBills)] {
		b := &p.Bill
		out.gauge(siteBytes, float64(b.Link), p.Name)
		out.gauge(siteForecast, float64(b.Forecast), p.Name)
		if b.Budget > 0 {
			out.gauge(siteBudget, float64(b.Budget), p.Name)
		}
		if b.Currency != "" {
			out.gauge(siteCost, b.Cost, p.Name, b.Currency)
		}
	}
}

func (out scrape) usage(peer string, u *status.Usage) {
	out.gauge(billBytes, float64(u.Link), peer)
	out.gauge(billSaved, float64(u.Saved), peer)
	out.gauge(billForecast, float64(u.Forecast), peer)
}

// peerStates reports the series that every peer has even in summary mode.
func (out scrape) peerStates(peers []status.PeerSummary, withStandby bool) {
	counts := map[string]int{}
	for i := range peers {
		p := &peers[i]
		counts[p.State]++
		out.flag(peerUp, p.State == status.ConditionUp, p.Name)
		if p.IsFailing {
			out.gauge(peerFailing, 1, p.Name)
		}
		for _, question := range p.Problems {
			out.gauge(peerProblem, 1, p.Name, string(question))
		}
		if withStandby && p.State == string(tunnel.StateStandby) {
			out.gauge(linkState, 1, p.Name, p.State) // The alert on peerUp needs this exception.
		}
	}
	for _, state := range status.PeerStates {
		out.gauge(peerCount, float64(counts[state]), state)
	}
}

// ways reports the devices on each way. In summary mode, only a site with a detour has series of its own.
func (out scrape) ways(peers []status.PeerSummary, summary bool) {
	report := func(peer string, counts []status.WayCount) {
		for _, c := range waycount.Sum(counts) {
			out.gauge(peerDevices, float64(c.Devices), peer, string(c.Way), c.Why)
		}
	}
	var rest []status.WayCount
	for i := range peers {
		p := &peers[i]
		if waycount.HasLostSaving(p.Ways) {
			out.gauge(peerSavingLost, 1, p.Name)
		}
		if summary && !slices.ContainsFunc(p.Ways, waycount.IsDetour) {
			rest = append(rest, p.Ways...)
			continue
		}
		report(p.Name, p.Ways)
	}
	report("", rest)
}

// counters reports what can be summed over peers.
func (out scrape) counters(p *status.Peer) {
	out.counts(peerRefused,
		map[string]uint64{"source": p.Refusals.Source, "reach": p.Refusals.Reach, "rate": p.Refusals.Rate}, p.Name)
	out <- prometheus.MustNewConstMetric(peerThrottled, prometheus.CounterValue, p.Throttled.Seconds(), p.Name)
	out.gauge(peerMemory, float64(p.Memory.Received), p.Name, "received")
	out.gauge(peerMemory, float64(p.Memory.Sent), p.Name, "sent")
	out.gauge(peerBudget, float64(p.Memory.Budget), p.Name)
	out.count(peerMemoryEnded, p.Memory.Ended, p.Name)
	out.count(datagrams, p.Datagrams.Sent, p.Name, "sent")
	out.count(datagrams, p.Datagrams.Repeated, p.Name, "repeated")
	out.count(datagramLosses, p.Datagrams.Losses, p.Name)
	for direction, t := range directions(p) {
		out.count(peerPackets, t.Packets, p.Name, direction)
		out.count(peerFrames, t.Frames, p.Name, direction)
		out.count(transportPackets, t.CarrierPackets, p.Name, direction)
		out.counts(peerBytes, map[string]uint64{"ip": t.Bytes, "frames": t.BytesFrames, "wire": t.BytesWire},
			p.Name, direction)
	}
	if p.Split != nil {
		out.split(p.Name, p.Split)
	}
	messages := map[status.MessageKind]uint64{}
	for i := range p.Lanes {
		out.lane(p.Name, &p.Lanes[i])
		for kind, n := range p.Lanes[i].Messages {
			messages[kind] += n
		}
	}
	for kind, n := range messages {
		out.count(peerMessages, n, p.Name, kind.Protocol, kind.Message)
	}
}

func (out scrape) split(peer string, s *status.Split) {
	out.gauge(splitOpen, float64(s.Connections), peer)
	out.counts(splitEvents, map[string]uint64{
		"opened":     s.Opened,
		"failed":     s.Failed,
		"overflowed": s.Overflowed,
		"expired":    s.Expired,
		"abandoned":  s.Abandoned,
	}, peer)
	out.counts(splitPings, map[string]uint64{"answered": s.PingsAnswered, "sent": s.PingsSent}, peer)
	out.count(splitLocal, s.Summarise(nil).Local, peer)
	for _, c := range s.Crossings() {
		out.count(splitCrossed, c.Count, peer, c.Reason)
	}
	out.count(splitResent, s.Resent, peer)
	out.counts(splitEstimated, map[string]uint64{"sent": s.AvoidedSent, "received": s.AvoidedReceived}, peer)
}

// link reports what describes a single connection.
func (out scrape) link(p *status.Peer) {
	if p.Split != nil {
		out.flag(splitActive, p.Split.Active, p.Name)
	}
	out.gauge(linkState, 1, p.Name, p.State)
	if !p.Up && !p.Standby() {
		out.gauge(peerDown, 1, p.Name, cmp.Or(string(p.Cause), "other"))
	}
	if p.Connected {
		out.gauge(linkRTT, p.RTT.Seconds(), p.Name, p.Carrier)
		out.gauge(linkLoss, p.Loss, p.Name)
	}
	if p.Rate > 0 {
		out.gauge(linkRate, float64(p.Rate)/8, p.Name)
	}
	if !p.NextAttempt.IsZero() {
		out.gauge(linkNextAttempt, float64(p.NextAttempt.Unix()), p.Name)
	}
	if p.About != nil {
		out.gauge(peerClock, p.About.ClockOffset.Seconds(), p.Name)
	}
	for i := range p.Lanes {
		out.flag(laneUp, p.Lanes[i].Up, p.Name, p.Lanes[i].Class)
	}
}

func (out scrape) lane(peer string, l *status.Lane) {
	out.count(laneEpochs, l.Epochs, peer, l.Class)
	out.count(laneDropped, l.Dropped, peer, l.Class)
	out.count(laneVerbatim, l.Verbatim, peer, l.Class)
	out.count(laneContexts, l.Contexts, peer, l.Class)
	out <- prometheus.MustNewConstSummary(laneWait, l.Waits, l.Waited.Seconds(), nil, peer, l.Class)
	out.counts(laneFlushes, l.Flushes, peer, l.Class)
	out.counts(laneHits, l.Hits, peer, l.Class)

	var unsupported uint64
	for _, n := range l.TLS.Suites {
		unsupported += n
	}
	out.count(tlsConnections, l.TLS.Connections, peer, l.Class, "opened")
	out.count(tlsConnections, unsupported, peer, l.Class, seal.CarriedSuite.String())
	out.count(tlsRecords, l.TLS.Records, peer, l.Class, "opened")
	out.counts(tlsRecords, l.TLS.Carried, peer, l.Class)
	out.count(tlsBytes, l.TLS.Bytes, peer, l.Class)
}

func (out scrape) secrets(s *status.Secrets) {
	out.counts(tlsSecrets, map[string]uint64{
		"found":   s.Connections,
		"met":     s.Asked,
		"evicted": s.Evicted,
		"bad":     s.Bad,
	})
	for _, k := range s.KeyLogs {
		out.flag(tlsKeyLogUp, k.Fault == "", k.Path)
	}
}

// tlsServer reports a TLS server under the first of its addresses.
func (out scrape) tlsServer(s *status.TLSServer) {
	server := s.Servers[0]
	out.gauge(tlsServerOpen, float64(s.Stats.Active), server)
	if !s.IsKeyless {
		out.gauge(tlsServerExpiry, float64(s.Until.Unix()), server)
	}
	out.flag(tlsServerFaults, s.Fault != "", server)
	out.count(tlsServerHandshakes, s.Stats.Opened-s.Stats.Resumed, server, "full")
	out.count(tlsServerHandshakes, s.Stats.Resumed, server, "resumed")
	out.counts(tlsServerHandshakes, s.Failed, server)
}

func (out scrape) stack(s *netstack.StackStats) {
	out.count(stackLost, s.Stray, "stray")
	out.count(stackLost, s.Dropped, "dropped")
	out.gauge(stackMemory, float64(s.Memory.Limit), "limit")
	out.gauge(stackMemory, float64(s.Memory.Held), "held")
	out.gauge(stackMemory, float64(s.Memory.Share), "share")
	for role, e := range map[string]netstack.EndStats{"forward": s.Forward, "terminate": s.Terminal} {
		out.gauge(stackOpen, float64(e.Active), role)
		out.counts(stackConnections,
			map[string]uint64{"opened": e.Opened, "refused": e.Refused, "failed": e.Failed, "evicted": e.Evicted}, role)
	}
}

func (out scrape) guests(s *status.Guests) {
	out.gauge(portFaults, float64(len(s.Faults)))
	out.count(guestSpoofed, s.Spoofed)
	for i := range s.Ports {
		p := &s.Ports[i]
		out.flag(portUp, p.Link.Up, p.Name)
		out.count(portConnects, p.Link.Connects, p.Name)
		out.count(portFrames, p.Link.Received, p.Name, "received")
		out.count(portFrames, p.Link.Sent, p.Name, "sent")
		out.count(portPackets, p.Counters.Passed, p.Name, "received")
		out.count(portPackets, p.Counters.Sent, p.Name, "sent")
		out.counts(portLost, p.Losses(), p.Name)
		if v := p.Vsock; v != nil {
			out.gauge(portOpenStreams, float64(v.Streams), p.Name)
			out.count(portStreams, v.Calls, p.Name, "received")
			out.count(portStreams, v.Dials, p.Name, "sent")
		}
	}
}
