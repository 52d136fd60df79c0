package firsthop

import (
	"sync/atomic"

	"sheaf/netstack/stats"
)

// Counters record what happened to the traffic from and to a port's guest. See [stats.FirstHop].
type Counters = stats.FirstHop

// Spoofed counts frames with an address that the guest does not own, by the field that held the address. See [stats.Spoofed].
type Spoofed = stats.Spoofed

// counters is the live form of Counters, which several goroutines update.
type counters struct {
	received, passed, answered, sent, dropped                          atomic.Uint64
	spoofed                                                            [numSpoofs]atomic.Uint64
	malformed, vlan, foreign, group, local, isolated, tooBig, unserved atomic.Uint64
	unresolved, queries                                                atomic.Uint64
}

// A spoof identifies the field of a frame that held a spoofed address.
type spoof int

const (
	spoofMAC spoof = iota
	spoofIPv4
	spoofIPv6
	spoofARP
	spoofNDP
	spoofDHCP
	numSpoofs
)

var spoofNames = [numSpoofs]string{"MAC", "IPv4", "IPv6", "ARP", "NDP", "DHCP"}

func (s spoof) String() string { return spoofNames[s] }

func (c *counters) read() Counters {
	return Counters{
		Received: c.received.Load(),
		Passed:   c.passed.Load(),
		Answered: c.answered.Load(),
		Sent:     c.sent.Load(),
		Dropped:  c.dropped.Load(),
		Spoofed: Spoofed{
			MAC: c.spoofed[spoofMAC].Load(), IPv4: c.spoofed[spoofIPv4].Load(), IPv6: c.spoofed[spoofIPv6].Load(),
			ARP: c.spoofed[spoofARP].Load(), NDP: c.spoofed[spoofNDP].Load(), DHCP: c.spoofed[spoofDHCP].Load(),
		},
		Malformed:  c.malformed.Load(),
		VLAN:       c.vlan.Load(),
		Foreign:    c.foreign.Load(),
		Group:      c.group.Load(),
		Local:      c.local.Load(),
		Isolated:   c.isolated.Load(),
		TooBig:     c.tooBig.Load(),
		Unserved:   c.unserved.Load(),
		Unresolved: c.unresolved.Load(),
		Queries:    c.queries.Load(),
	}
}
