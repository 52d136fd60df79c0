package tunnel

import "sheaf/tunnel/internal/socket"

// HostNetwork is the operating system's [Network], which is the default. It is an empty struct with
// the methods ListenUDP, ListenTCP, DialTCP, PathMTU and Source. A Network that wraps it
// can learn the destination of each UDP socket that dials a peer by having the method
//
//	DialUDP(network string, to netip.AddrPort) (UDPConn, error)
//
// ListenUDP then opens only the listening socket.
type HostNetwork = socket.Host
