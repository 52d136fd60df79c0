package hostconns

import (
	"net/netip"
	"sync"
	"time"
)

const (
	// udpInterval is the least time between two requests to the kernel, so that a peer cannot cause many.
	udpInterval = time.Second
	// maxUDPSockets bounds the list. Further sockets count as unconnected.
	maxUDPSockets = 8192
)

// UDPSockets knows the host's connected UDP sockets. The zero value is ready for concurrent use.
type UDPSockets struct {
	mu         sync.Mutex
	connected  map[Conn]bool
	validUntil time.Duration
}

// IsConnected reports whether a socket with the local address is connected to the remote one. The answer may be a
// second old, and is false if the kernel lacks udp_diag.
func (u *UDPSockets) IsConnected(now time.Duration, local, remote netip.AddrPort) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if now >= u.validUntil {
		u.connected = map[Conn]bool{}
		u.validUntil = now + udpInterval
		_ = connectedUDP(u.add)
	}
	return u.connected[Conn{Client: local, Server: remote}]
}

// add records a socket unless the list is full.
func (u *UDPSockets) add(c Conn) {
	if len(u.connected) < maxUDPSockets {
		u.connected[c] = true
	}
}
