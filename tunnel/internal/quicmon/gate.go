package quicmon

import (
	"time"

	"github.com/quic-go/quic-go/qlog"

	"sheaf/tunnel/internal/congestion"
	"sheaf/tunnel/internal/socket"
)

const (
	// probesPerTimeout is how many packets quic-go sends when its probe timeout expires
	// (RFC 9002 section 6.2.4).
	probesPerTimeout = 2
	// pairedTimeouts is the number of timeouts in a row after which one small probe is enough. The cause
	// is then more likely an outage or an overloaded peer than random loss.
	pairedTimeouts = 2
	// slowestAnswer is how long the first flight takes to be answered on the worst supported
	// link: a 10 s round trip, and two full packets each way at 4.8 kbit/s.
	slowestAnswer = 19 * time.Second
)

// A gate decides which probe-timeout (PTO) packets are sent. It withholds them
// until the earlier packets have had time to be acknowledged, so it has no
// effect while quic-go's RTT estimate is right.
type gate struct {
	metrics   qlog.MetricsUpdated // quic-go's own view of the path.
	suspended bool                // The peer is silent.
	passNext  bool                // The next timeout's packets are known to be needed.

	probes   int       // The number of packets still to come for the current timeout.
	timeouts uint32    // The number of timeouts in a row.
	passing  bool      // The current timeout's packets may be sent.
	lone     bool      // At most one packet was in flight when the timeout expired.
	lastSent time.Time // When a packet that elicits an acknowledgement last left.
	holding  time.Time // When the last packet left before the withholding began, or zero.
}

// timeout notes a change of quic-go's count of consecutive probe timeouts.
func (g *gate) timeout(count uint32) {
	g.probes = 0
	g.timeouts = count
	if count > 0 {
		g.probes = probesPerTimeout
		g.lone = g.metrics.PacketsInFlight <= 1
	}
}

// acked notes that an acknowledgement has removed some or all packets from
// flight.
func (g *gate) acked(all bool) {
	g.suspended = false
	g.passNext = false
	if all {
		g.holding = time.Time{}
	}
}

// withholds reports whether an ack-eliciting packet should be held back. A
// needed packet is always sent.
func (g *gate) withholds(now time.Time, path congestion.Path, size int, needed bool) bool {
	if g.probes > 0 {
		first := g.probes == probesPerTimeout
		g.probes--
		if first {
			g.decide(now, path)
		}
		large := size > largePacket
		// quic-go repeats a lone packet twice and tracks only the second copy.
		duplicate := first && g.lone && large
		surplus := first && !large && g.timeouts > pairedTimeouts
		if !needed && (!g.passing || duplicate || surplus) {
			return true
		}
	}
	g.lastSent = now
	return false
}

func (g *gate) decide(now time.Time, path congestion.Path) {
	if g.holding.IsZero() {
		g.holding = g.lastSent
	}
	g.passing = g.passNext || (!g.suspended && now.Sub(g.holding) >= g.answerTime(path))
	if g.passing {
		g.passNext = false
		g.holding = time.Time{}
	}
}

// answerTime returns how long to wait for an answer before a retransmission is worthwhile.
func (g *gate) answerTime(path congestion.Path) time.Duration {
	switch {
	case path.RTT == 0:
		return slowestAnswer
	case g.metrics.MinRTT == 0: // quic-go has no sample, so its timer means nothing.
		return path.Timeout()
	}
	return path.RTT + path.TransmitTime(min(path.InFlight, socket.MaxPayload))
}
