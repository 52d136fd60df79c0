package forecast

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"net/netip"
	"time"

	"sheaf/engine/config/binding"
	"sheaf/internal/base/linksize"
	"sheaf/parsers/ip"
	"sheaf/tools/replay"
)

// ErrTooManyPackets reports that a capture has exceeded Config.MaxPackets.
var ErrTooManyPackets = errors.New("the capture has too many packets")

// maxKept bounds the temporary file for Config.KeepsPackets, because a live capture may run for weeks.
const maxKept = 1_000_000_000

var errTooLargeToKeep = errors.New("the capture has more than 1 GB; replay a part of it")

// A packet waits until lookahead bytes have followed it, because only later ones show what its server is. Each packet
// counts packetOverhead bytes more than its length.
const (
	lookahead      = 8 << 20
	packetOverhead = 64
)

// A Capture makes a forecast from the packets that would cross a site's link.
type Capture struct {
	cfg     Config
	link    *siteLink // link takes the packets if there is no rule, and spool does otherwise.
	spool   *spool
	network *network

	// waiting has the packets within the lookahead. The first surveyed ones had arrived when the link was last located.
	waiting                []waitingPacket
	waitingBytes, surveyed int

	// gaps and captured follow all packets, and crossed those that cross a link.
	gaps              gapMeter
	captured, crossed periodMeter

	coverage                      Coverage
	attempts                      attemptMeter
	packets, crossing, unassigned uint64
	replayed                      uint64 // replayed counts the packets that Finish has read from the spool.
	split                         splitUse
	err                           error
	// errKeeping says why the spool lacks the packets of the single link.
	errKeeping error
}

type waitingPacket struct {
	at     time.Duration
	client netip.Addr
	data   []byte // data is owned.
	// originalSize is 0 unless data is only the start of the packet.
	originalSize int
}

func (w *waitingPacket) parse() packet {
	p := parsePacket(w.client, w.data)
	if w.originalSize > 0 {
		p.size = w.originalSize
		p.isTruncated = true
	}
	return p
}

// Coverage divides the bytes that would cross the link by how their packets were captured. The forecast has only the
// whole packets.
type Coverage struct {
	Whole, Truncated uint64
	// TruncatedCost is what the truncated packets cost in the tunnel if they neither compress nor share a frame.
	TruncatedCost uint64
}

// maxLinkOverhead is what a packet of the tunnel and its acknowledgement add to a frame, with TLS over IPv6.
const maxLinkOverhead = 170

// NewCapture returns a Capture without packets. The caller must close it.
func NewCapture(cfg Config) (*Capture, error) {
	c := &Capture{cfg: cfg, spool: newSpool(), network: newNetwork(&cfg.Replay)}
	if cfg.AdoptsBrokers { // The links' ports then change, but the network must not take each host on them for a broker.
		registry, err := binding.Registry(cfg.Protocols)
		if err != nil {
			return nil, err
		}
		c.cfg.Replay.Lane.Registry = registry
	}
	switch cfg.Rule.kind {
	case oneLink:
		c.link, c.err = c.newLink(c.cfg.Replay, &c.crossed)
		if !cfg.KeepsPackets {
			c.errKeeping = errors.New("the packets were not kept")
		}
	case byAddress:
	default:
		return nil,
			errors.New("the sites of a capture are found by address; use address, or a subnet size such as address/24")
	}
	return c, nil
}

// Add takes the next packet, which is borrowed for the call. If that fails, Finish returns the error.
func (c *Capture) Add(at time.Duration, client netip.Addr, packet []byte) {
	c.packets++
	c.gaps.add(at)
	c.captured.add(at, packet)
	if c.err == nil && c.cfg.MaxPackets > 0 && c.packets > uint64(c.cfg.MaxPackets) {
		c.link = nil
		c.waiting = nil
		c.err = ErrTooManyPackets
	}
	c.enqueue(waitingPacket{at: at, client: client, data: bytes.Clone(packet)})
}

// AddTruncated takes the start of a packet that had the given size. The start is borrowed for the call. Such a packet
// cannot be replayed, but it helps to locate the link, and counts in the Coverage.
func (c *Capture) AddTruncated(head []byte, size int64) {
	c.enqueue(waitingPacket{
		client:       c.network.clientOf(head),
		data:         bytes.Clone(head),
		originalSize: int(min(max(size, 1), math.MaxInt32)),
	})
}

// enqueue adds a packet to the lookahead.
func (c *Capture) enqueue(p waitingPacket) {
	if c.err != nil {
		return
	}
	c.network.add(p.at, p.parse())
	c.waiting = append(c.waiting, p)
	c.waitingBytes += len(p.data) + packetOverhead
	c.release(lookahead)
}

// release replays the oldest packets until at most limit bytes wait.
func (c *Capture) release(limit int) {
	for c.err == nil && c.waitingBytes > limit {
		if c.surveyed == 0 {
			c.err = c.survey()
			if c.err != nil {
				return
			}
		}
		p := c.waiting[0]
		c.waiting[0] = waitingPacket{}
		c.waiting = c.waiting[1:]
		c.waitingBytes -= len(p.data) + packetOverhead
		c.surveyed--
		c.err = c.carry(p)
	}
}

// survey judges the servers by all packets so far. As in a gateway, an adopted server's port becomes a broker's.
func (c *Capture) survey() error {
	c.network.locateLink()
	c.surveyed = len(c.waiting)
	if !c.cfg.AdoptsBrokers {
		return nil
	}
	return binding.Apply(c.cfg.Replay.Lane.Registry, append(binding.Auto(c.network.adoption.ports()), c.cfg.Protocols...))
}

// carry gives a packet to its site's link, unless it stays within the site.
func (c *Capture) carry(p waitingPacket) error {
	parsed := p.parse()
	c.count(parsed)
	if parsed.isTruncated || !c.network.admit(parsed) {
		return nil
	}
	c.crossing++
	c.crossed.add(p.at, p.data)
	if c.link != nil {
		c.keep(p)
		return c.link.Add(p.at, p.data)
	}
	site, ok := c.cfg.Rule.siteOfAddress(p.client)
	if !ok {
		c.unassigned++
		return nil
	}
	return c.spool.add(site, p.at, p.data)
}

// keep spools a packet of the single link. If that fails, the forecast goes on, but cannot be repeated.
func (c *Capture) keep(p waitingPacket) {
	if c.errKeeping != nil {
		return
	}
	c.errKeeping = c.spool.add("", p.at, p.data)
	if c.spool.size > maxKept {
		c.errKeeping = errTooLargeToKeep
	}
	if c.errKeeping != nil {
		c.spool.close()
		c.spool = newSpool()
	}
}

// count adds a packet to the coverage and the attempts, if it crosses the link.
func (c *Capture) count(p packet) {
	if !c.network.carries(p) {
		return
	}
	if p.isTruncated {
		linkPackets := uint64(1 + p.size/linksize.FullBatch)
		c.coverage.Truncated += uint64(p.size)
		c.coverage.TruncatedCost += uint64(p.size) + linkPackets*uint64(max(maxLinkOverhead, c.cfg.Replay.Overhead))
	} else {
		c.coverage.Whole += uint64(p.size)
	}
	c.attempts.add(p, c.network.isBroker(p.server), c.network.hops.between(p.client, p.server.Addr()))
}

// Finish returns the forecast for a capture of the given length. It may be called only once.
func (c *Capture) Finish(length time.Duration) (*Fleet, error) {
	for total := c.waitingBytes; c.err == nil && c.waitingBytes > 0; {
		c.release(c.waitingBytes - 1)
		if c.link != nil {
			c.cfg.report(uint64(total-c.waitingBytes), uint64(total))
		}
	}
	if err := cmp.Or(c.err, checkLength(length)); err != nil {
		return nil, err
	}

	finish := c.measureAll
	if c.link != nil {
		finish = c.finishLink
	}
	fleet, err := finish(length)
	if err != nil {
		return nil, err
	}
	fleet.Unassigned = c.unassigned
	fleet.basis = basis{c.cfg, func(cfg Config) (*Fleet, error) { return c.repeat(cfg, length) }}
	return fleet, nil
}

// repeat returns the forecast for the spooled packets with other settings.
func (c *Capture) repeat(cfg Config, length time.Duration) (*Fleet, error) {
	if c.errKeeping != nil {
		return nil, c.errKeeping
	}
	again := Capture{cfg: cfg, spool: c.spool, network: c.network, gaps: c.gaps}
	return again.measureAll(length)
}

// measureAll returns the months of all sites in the spool.
func (c *Capture) measureAll(length time.Duration) (*Fleet, error) {
	fleet, err := measureFleet(c.spool, func(site string) (Usage, error) {
		return c.measure(site, length)
	})
	if err != nil {
		return nil, err
	}
	c.split.describe(fleet)
	return fleet, nil
}

// newLink returns a link, whose packets the caller also gives to the meter.
func (c *Capture) newLink(cfg replay.Config, m *periodMeter) (*siteLink, error) {
	cfg.Period = func(length time.Duration) time.Duration { return c.period(m, length) }
	if cfg.Split != nil {
		cfg.Split = c.network.adoption.applyTo(*cfg.Split)
		cfg.Split.RoutesOthers = c.cfg.AdoptsBrokers // The siteLink keeps the traffic without a route from the tunnel.
	}
	tunnel, err := replay.New(cfg)
	if err != nil {
		return nil, err
	}

	link := &siteLink{tunnel: tunnel}
	if c.cfg.AdoptsBrokers {
		link.adoption = &c.network.adoption
	}
	return link, nil
}

// Period returns the time for which a capture of the given length stands, together with its local traffic.
func (c *Capture) Period(length time.Duration) time.Duration { return c.period(&c.captured, length) }

// period returns the time for which the packets of a meter stand.
func (c *Capture) period(m *periodMeter, length time.Duration) time.Duration {
	return m.period(length, length+c.missingGap(length))
}

// missingGap returns for how long the traffic has probably paused before the first packet and after the last.
func (c *Capture) missingGap(length time.Duration) time.Duration {
	unusual := c.cfg.unusualPause()
	if unusual == 0 && c.gaps.longest < length/2 {
		unusual = c.gaps.longest // If that gap recurs, the others show it.
	}
	gap := c.gaps.usual(length, unusual)
	if c.cfg.IsLive || gap < minGap {
		return 0
	}
	return gap
}

// finishLink ends the replay of a single link, and returns its forecast.
func (c *Capture) finishLink(length time.Duration) (*Fleet, error) {
	var split splitUse
	runs, err := c.link.finish(&split, length)
	c.link = nil // Fleet.Repeat needs the memory of its models.
	if err != nil {
		return nil, err
	}
	period := c.period(&c.crossed, length)
	fleet := newFleet([]Site{{Records: c.crossing, Usage: c.cfg.toMonth(sum(runs), period)}})
	fleet.Interval = max(period-length, 0)
	split.describe(fleet)
	return fleet, nil
}

// measure returns the month of one site.
func (c *Capture) measure(site string, length time.Duration) (Usage, error) {
	var meter periodMeter
	r, err := c.newLink(c.cfg.Replay, &meter)
	if err != nil {
		return Usage{}, err
	}
	for packets := c.spool.open(site); packets.more(); {
		at, packet, err := packets.next()
		if err != nil {
			return Usage{}, err
		}
		meter.add(at, packet)
		if err := r.Add(at, packet); err != nil {
			return Usage{}, err
		}
		c.replayed++
		c.cfg.report(c.replayed, c.spool.records)
	}
	runs, err := r.finish(&c.split, length)
	return c.cfg.toMonth(sum(runs), c.period(&meter, length)), err
}

// Brokers returns the servers to adopt. The first is the named one, or else the busiest. It must be called after Finish.
func (c *Capture) Brokers() []Broker { return c.network.adoption.brokers }

// OtherServers returns the further servers to adopt, whose protocol is unknown. It must be called after Finish.
func (c *Capture) OtherServers() []Broker { return c.network.adoption.others }

// Local returns the traffic that stays within the site. It must be called after Finish.
func (c *Capture) Local() LocalTraffic { return c.network.local }

// Other returns the traffic that crosses the link, but belongs to no adopted server. It must be called after Finish.
func (c *Capture) Other() OtherTraffic {
	n := c.network
	other := OtherTraffic{Bytes: n.other}
	if c.cfg.AdoptsBrokers && n.adoption.isEnough {
		other.Direct = n.other - n.routed
		other.Routes = n.adoption.routes
	}

	s := n.busiestOther(n.adoption.hasBroker)
	other.MayHideBroker = s != nil && s.usesTLS && !n.hasBroker && len(c.Brokers()) == 0
	if !other.MayHideBroker {
		s = n.busiestOther(n.adoption.moves)
	}
	if s != nil && s.proto == ip.TCP {
		other.Busiest = new(n.describe(s))
	}
	return other
}

// Coverage returns how much of the link's traffic the forecast has. It must be called after Finish.
func (c *Capture) Coverage() Coverage { return c.coverage }

// IsUnanswered reports whether the clients only tried to connect. It must be called after Finish.
func (c *Capture) IsUnanswered() bool { return c.attempts.isUnanswered() }

// ShowsRate reports whether a capture of the given length shows how often the link's traffic recurs. It must be called
// after Finish.
func (c *Capture) ShowsRate(length time.Duration) bool { return c.crossed.showsRate(length) }

// HasConnection reports whether any TCP connection was answered. It must be called after Finish.
func (c *Capture) HasConnection() bool { return c.attempts.hasConnection }

// Close removes the temporary file, if there is one.
func (c *Capture) Close() { c.spool.close() }
