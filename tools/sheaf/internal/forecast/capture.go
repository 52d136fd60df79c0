package forecast

import (
	"cmp"
	"errors"
	"net/netip"
	"time"

	"sheaf/tools/replay"
)

// ErrTooManyPackets reports that a capture has exceeded Config.MaxPackets.
var ErrTooManyPackets = errors.New("the capture has too many packets")

// A Capture makes a forecast from packets.
type Capture struct {
	cfg                 Config
	link                *replay.Replay // link takes the packets if there is no rule, and spool does otherwise.
	spool               *spool
	brokers             *brokerFinder
	gaps                gapMeter
	packets, unassigned uint64
	err                 error
}

// NewCapture returns a Capture without packets. The caller must close it.
func NewCapture(cfg Config) (*Capture, error) {
	c := &Capture{cfg: cfg, spool: newSpool(), brokers: newBrokerFinder(cfg.Replay.Lane.Registry.IsServerPort)}
	switch cfg.Rule.kind {
	case oneLink:
		c.link, c.err = replay.New(cfg.Replay)
	case byAddress:
	default:
		return nil, errors.New("the sites of a capture are found by address; use address, or a subnet size such as address/24")
	}
	return c, nil
}

// Add takes the next packet, which is borrowed for the call. If that fails, Finish returns the error.
func (c *Capture) Add(at time.Duration, client netip.Addr, packet []byte) {
	c.packets++
	c.gaps.add(at)
	c.brokers.Add(client, packet)
	switch {
	case c.err != nil:
	case c.cfg.MaxPackets > 0 && c.packets > uint64(c.cfg.MaxPackets):
		c.link, c.err = nil, ErrTooManyPackets
	case c.link != nil:
		c.err = c.link.Add(at, packet)
	default:
		site, ok := c.cfg.Rule.siteOfAddress(client)
		if !ok {
			c.unassigned++
			return
		}
		c.err = c.spool.add(site, at, packet)
	}
}

// Finish returns the forecast for a capture of the given length.
func (c *Capture) Finish(length time.Duration) (*Fleet, error) {
	if err := cmp.Or(c.err, checkLength(length)); err != nil {
		return nil, err
	}
	// A file begins and ends with a packet, so ten periodic messages span only nine periods.
	p := period{length: length, unseen: c.gaps.usual(length)}
	if c.link != nil {
		usage, err := finish(c.link, length)
		if err != nil {
			return nil, err
		}
		return c.cfg.newFleet([]Site{{Records: c.packets, Usage: usage}}, p), nil
	}
	fleet, err := c.cfg.measureFleet(c.spool, p, func(site string) (Usage, error) { return c.measure(site, length) })
	if err != nil {
		return nil, err
	}
	fleet.Unassigned = c.unassigned
	return fleet, nil
}

// measure replays the packets of one site.
func (c *Capture) measure(site string, length time.Duration) (Usage, error) {
	r, err := replay.New(c.cfg.Replay)
	if err != nil {
		return Usage{}, err
	}
	for packets := c.spool.open(site); packets.more(); {
		at, packet, err := packets.next()
		if err != nil {
			return Usage{}, err
		}
		if err := r.Add(at, packet); err != nil {
			return Usage{}, err
		}
	}
	return finish(r, length)
}

// Broker returns the busiest broker of the capture, or nil.
func (c *Capture) Broker() *Broker { return c.brokers.Busiest() }

// Close removes the temporary file, if there is one.
func (c *Capture) Close() { c.spool.close() }
