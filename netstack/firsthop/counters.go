package firsthop

import "sync/atomic"

// Counters record what happened to the traffic from and to a port's guest. They are stored by port name, so they
// survive unplugging and plugging in again.
type Counters struct {
	Received uint64 `json:"received"` // frames from the guest
	Passed   uint64 `json:"passed"`   // packets from the guest that were forwarded to Read or to another guest
	Answered uint64 `json:"answered"` // frames that the router itself generated for the guest
	Sent     uint64 `json:"sent"`     // forwarded packets that were queued for the guest
	Dropped  uint64 `json:"dropped"`  // packets and replies for the guest that were dropped because its queue was full

	Spoofed   Spoofed `json:"spoofed"`   // frames with a source address that the guest does not own
	Malformed uint64  `json:"malformed"` // invalid or truncated frames, packets and messages
	VLAN      uint64  `json:"vlan"`      // frames with a VLAN tag
	// Foreign counts frames for a MAC address other than the router's, or with an unknown EtherType.
	Foreign uint64 `json:"foreign"`
	// Group counts broadcasts and multicasts that the router does not handle, such as mDNS, MLD and IGMP.
	Group      uint64 `json:"group"`
	Local      uint64 `json:"local"`      // packets from or to link-local and other unroutable addresses
	Isolated   uint64 `json:"isolated"`   // packets to another guest while Config.Between is off
	TooBig     uint64 `json:"too_big"`    // packets from or to the guest that exceed the MTU
	Unserved   uint64 `json:"unserved"`   // requests to the router for a service that it lacks or that is at its limit
	Unresolved uint64 `json:"unresolved"` // packets for the guest that were dropped because its MAC address was unknown
	Queries    uint64 `json:"queries"`    // DNS queries relayed over UDP
}

// Spoofed counts frames with an address that the guest does not own, by the field that held the address.
type Spoofed struct {
	MAC  uint64 `json:"mac"`  // the Ethernet source address
	IPv4 uint64 `json:"ipv4"` // the IP source address
	IPv6 uint64 `json:"ipv6"`
	ARP  uint64 `json:"arp"`  // the sender's MAC or IP address
	NDP  uint64 `json:"ndp"`  // an address in the message, or a message that only routers may send
	DHCP uint64 `json:"dhcp"` // the client hardware address or the relay agent address
}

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
