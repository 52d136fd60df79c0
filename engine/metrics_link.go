//go:build !slim

package engine

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	metricLink        = metric("link_bytes_total", "IP bytes of all carriers, also with strangers and former peers.", "direction")
	metricCarrier     = metric("carrier_bytes_total", "IP bytes on the link by what they were for.", "peer", "direction", "kind")
	metricCarried     = metric("carrier_packets_total", "IP packets on the link.", "peer", "direction")
	metricDatagrams   = metric("datagrams_total", "Frames sent in thin datagrams, and of those repeated on the stream.", "peer", "outcome")
	metricThinLosses  = metric("datagram_losses_total", "How often a thin datagram was not answered, or overtaken.", "peer")
	metricRoundTrip   = metric("link_rtt_seconds", "The carrier's smoothed round-trip time, while the peer is connected.", "peer", "carrier")
	metricPeerClock   = metric("peer_clock_offset_seconds", "The peer's clock less this gateway's.", "peer")
	metricMonth       = metric("month_bytes", "IP bytes of all carriers in this month, both ways, over restarts.")
	metricMonthBudget = metric("month_budget_bytes", "The budget of a month.")
	metricMonthCost   = metric("month_cost", "Money for this month so far.", "currency")
	metricMonthFault  = metric("month_faults", "Whether the month cannot be saved, or the clock was set back.")
)

// A linkCollector gives what the link costs as metrics.
//
// A frame that has come and waits for its turn counts among the headers until then. Prometheus
// takes a counter that shrinks for one that began anew, so here it stands still instead.
type linkCollector struct {
	mu   sync.Mutex
	told map[[3]string]uint64 // the last of metricCarrier, by its labels
}

func (c *linkCollector) collect(out chan<- prometheus.Metric, s *Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := func(d *prometheus.Desc, n uint64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
	}
	count(metricLink, s.Link.Sent, "sent")
	count(metricLink, s.Link.Received, "received")
	before := c.told
	c.told = map[[3]string]uint64{}
	for _, p := range s.Peers {
		if p.Connected {
			out <- prometheus.MustNewConstMetric(metricRoundTrip, prometheus.GaugeValue, p.RTT.Seconds(), p.Name, p.Carrier)
		}
		if p.About != nil {
			out <- prometheus.MustNewConstMetric(metricPeerClock, prometheus.GaugeValue, p.About.ClockOffset.Seconds(), p.Name)
		}
		count(metricDatagrams, p.Datagrams.Sent, p.Name, "sent")
		count(metricDatagrams, p.Datagrams.Repeated, p.Name, "repeated")
		count(metricThinLosses, p.Datagrams.Losses, p.Name)
		for direction, t := range map[string]Traffic{"sent": p.Sent, "received": p.Received} {
			count(metricCarried, t.CarrierPackets, p.Name, direction)
			for kind, n := range t.Link.All {
				labels := [3]string{p.Name, direction, kind}
				if before[labels] <= t.BytesWire { // else the peer was removed and added
					n = max(n, before[labels])
				}
				c.told[labels] = n
				count(metricCarrier, n, labels[:]...)
			}
		}
	}
	if s.Month != nil {
		collectMonth(out, s.Month)
	}
}

func collectMonth(out chan<- prometheus.Metric, m *MonthStatus) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	gauge(metricMonth, float64(m.Bytes))
	gauge(metricMonthFault, float64(min(len(m.Fault), 1)))
	if m.Tariff.Budget > 0 {
		gauge(metricMonthBudget, float64(m.Tariff.Budget))
	}
	if m.Tariff.Currency != "" {
		gauge(metricMonthCost, m.Money, m.Tariff.Currency)
	}
}
