package replay

import (
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/lanecore"
	"sheaf/tunnel"
)

// A Link describes the connection between the two gateways. It was established before the capture
// began, by the gateway beside the clients, and it loses nothing.
type Link struct {
	Carrier tunnel.Carrier
	IPv6    bool
	// RTT limits the rate of thin datagrams and can postpone reports. It delays frames only in the
	// model of split mode.
	RTT time.Duration
	// Keepalive is the fixed interval of keepalives, or 0 for none.
	Keepalive time.Duration
	Stall     time.Duration
	Datagrams bool // Datagrams enables thin datagrams over QUIC.
	Repeat    bool // Repeat sends QUIC's small packets twice.
}

// never is later than any time.
const never = lanecore.Never

// hasDatagrams reports whether frames may travel in thin datagrams. l may be nil.
func (l *Link) hasDatagrams() bool { return l != nil && l.Carrier == tunnel.QUIC && l.Datagrams }

// core returns the configuration of the lane core that drives a codec on c's link. The path has no
// window, so the core never holds a packet back.
func (c *Config) core(codec *aggregate.Lane, class tunnel.Class) lanecore.Config {
	core := lanecore.Config{Codec: codec, Class: class, Datagrams: c.Link.hasDatagrams(), Padded: c.Lane.Pad != 0}
	if l := c.Link; l != nil {
		core.Path = tunnel.Path{RTT: l.RTT, MinRTT: l.RTT}
		core.Stall = l.Stall
		core.Reliable = l.Carrier != tunnel.QUIC
	}
	return core
}
