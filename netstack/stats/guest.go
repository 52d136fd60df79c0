package stats

import "time"

// Link describes the link to a guest. Its counters are totals over all guests since the link was opened.
type Link struct {
	Up bool `json:"up"` // whether a guest is connected and its NIC is ready
	// Idle is set if a hypervisor is connected, but has not started or has stopped the device.
	Idle  bool      `json:"idle,omitempty"`
	Since time.Time `json:"since,omitzero"` // when Up last changed
	// Fault says why the last guest was disconnected or is unreachable. It is cleared when the link comes up.
	Fault    string `json:"fault,omitempty"`
	Connects uint64 `json:"connects"` // how often Up became true
	Received uint64 `json:"received"` // frames from the guest
	Sent     uint64 `json:"sent"`     // frames to the guest
	Dropped  uint64 `json:"dropped"`  // frames to the guest that had an invalid size or found no guest
	Invalid  uint64 `json:"invalid"`  // input from the guest that was not a valid frame
}

// FirstHop records what happened to the traffic from and to a port's guest. The counts are stored by port name, so
// they survive unplugging and plugging in again.
type FirstHop struct {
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
	Isolated   uint64 `json:"isolated"`   // packets to another guest while vm.between is off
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

// Vsock holds the statistics of a guest's vsock streams.
type Vsock struct {
	Streams    int    `json:"streams"`    // current streams, including those that are opening or closing
	Calls      uint64 `json:"calls"`      // streams that the guest opened
	Dials      uint64 `json:"dials"`      // streams that the host opened
	Refused    uint64 `json:"refused"`    // requests from the guest that found no listener or hit a limit
	Violations uint64 `json:"violations"` // streams reset because of a protocol error by the guest
	Overdue    uint64 `json:"overdue"`    // streams reset because the guest did not confirm their shutdown in time
	BytesFrom  uint64 `json:"bytes_from"` // payload bytes from the guest
	BytesTo    uint64 `json:"bytes_to"`   // payload bytes to the guest
}
