package replay

import (
	"time"

	"sheaf/engine/aggregate"
	"sheaf/internal/lanecore"
	"sheaf/tunnel"
)

// A Link is what two gateways are connected over, from before the capture began. It loses
// nothing. The gateway beside the clients has called.
type Link struct {
	Carrier   tunnel.Carrier
	IPv6      bool
	RTT       time.Duration // which says how much may go in thin datagrams, and delays nothing
	Keepalive time.Duration // as configured, where a path allows no more; 0 for none
	Stall     time.Duration
	Datagrams bool // thin ones, over QUIC
	Repeat    bool // QUIC's small packets go twice
}

// never is later than any time.
const never = lanecore.Never

// hasDatagrams reports whether frames may travel in thin datagrams. l may be nil.
func (l *Link) hasDatagrams() bool { return l != nil && l.Carrier == tunnel.QUIC && l.Datagrams }

// core returns the configuration of the lane core that drives a codec on c's link. The path has no
// window, so the core never holds a packet back.
func (c *Config) core(codec *aggregate.Lane) lanecore.Config {
	core := lanecore.Config{Codec: codec, Class: tunnel.ClassMessages, Datagrams: c.Link.hasDatagrams(), Padded: c.Lane.Pad != 0}
	if l := c.Link; l != nil {
		core.Path, core.Stall = tunnel.Path{RTT: l.RTT, MinRTT: l.RTT}, l.Stall
	}
	return core
}
