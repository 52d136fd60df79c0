package stack

import (
	"fmt"
	"net/netip"
	"sync"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

const (
	// connectionsPerNIC bounds the addresses that a new connection scans. It also scans the routes, of
	// which each NIC has two.
	connectionsPerNIC = 256
	// connectionsOfMain bounds those that every packet scans. gVisor allocates a temporary address for a
	// packet whose destination is on another NIC. One connection spares that if all share its address.
	connectionsOfMain = 1
)

// A nic is one of gVisor's network interfaces. All of them send to the same endpoint.
//
// gVisor adds a connection's local address to its NIC, and scans all IPv4 addresses of the NIC for
// every packet and every new connection. A gateway that stands in for thousands of hosts therefore
// spreads their connections over many NICs. All packets arrive on the main NIC, which has few
// addresses. They find their connections because the NICs share one table of those.
type nic struct {
	*endpoint
	id tcpip.NICID

	room int // room is how many more connections the NIC can take. nics.mu guards it.

	mu         sync.RWMutex // mu guards dispatcher.
	dispatcher stack.NetworkDispatcher
}

var (
	_ stack.LinkEndpoint = (*nic)(nil)
	_ stack.GSOEndpoint  = (*nic)(nil)
)

// address returns a as an address on this NIC.
func (n *nic) address(a netip.AddrPort) tcpip.FullAddress {
	full := fullAddress(a)
	full.NIC = n.id
	return full
}

// deliver passes an incoming packet to gVisor.
func (n *nic) deliver(protocol tcpip.NetworkProtocolNumber, p *stack.PacketBuffer) {
	n.mu.RLock()
	d := n.dispatcher
	n.mu.RUnlock()
	if d != nil {
		d.DeliverNetworkPacket(protocol, p)
	}
}

// Attach implements stack.LinkEndpoint.
func (n *nic) Attach(d stack.NetworkDispatcher) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dispatcher = d
}

// IsAttached implements stack.LinkEndpoint.
func (n *nic) IsAttached() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.dispatcher != nil
}

// nics holds the NICs of a stack. They are reused but never removed, so the memory budget bounds
// their number through that of the connections.
type nics struct {
	stack    *stack.Stack
	endpoint *endpoint
	// main has the stack's own addresses, and receives all packets.
	main *nic

	mu      sync.Mutex // mu guards the fields below.
	lastID  tcpip.NICID
	hasRoom []*nic // hasRoom lists the NICs that can take another connection.
}

// open creates the main NIC.
func (t *nics) open(s *stack.Stack, e *endpoint) (err error) {
	t.stack = s
	t.endpoint = e
	t.main, err = t.create(connectionsOfMain)
	t.hasRoom = []*nic{t.main}
	return err
}

func (t *nics) create(room int) (*nic, error) {
	t.lastID++
	n := &nic{endpoint: t.endpoint, id: t.lastID, room: room}
	if err := t.stack.CreateNIC(n.id, n); err != nil {
		return nil, fmt.Errorf("stack: interface: %s", err)
	}
	t.stack.AddRoute(tcpip.Route{Destination: header.IPv4EmptySubnet, NIC: n.id})
	t.stack.AddRoute(tcpip.Route{Destination: header.IPv6EmptySubnet, NIC: n.id})
	return n, nil
}

// allowForeign lets a NIC receive for and send from any address.
func (t *nics) allowForeign(n *nic) {
	t.stack.SetPromiscuousMode(n.id, true)
	t.stack.SetSpoofing(n.id, true)
}

// acquire returns the NIC for a new connection with a foreign address. The caller must release it.
func (t *nics) acquire() (*nic, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.hasRoom) == 0 {
		n, err := t.create(connectionsPerNIC)
		if err != nil {
			return nil, err
		}
		t.allowForeign(n)
		t.hasRoom = append(t.hasRoom, n)
	}
	last := len(t.hasRoom) - 1
	n := t.hasRoom[last]
	n.room--
	if n.room == 0 {
		t.hasRoom = t.hasRoom[:last]
	}
	return n, nil
}

// release undoes acquire. It does nothing for nil.
func (t *nics) release(n *nic) {
	if n == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.room == 0 {
		t.hasRoom = append(t.hasRoom, n)
	}
	n.room++
}
