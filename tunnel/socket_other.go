//go:build !linux

package tunnel

// A socket is what quic-go sends through: here as it is. Packets are marked as
// capable of ECN, for 4 to 6 bytes each.
type socket struct{ UDPConn }

func newSocket(udp UDPConn, _ bool) *socket { return &socket{udp} }

func (*socket) establish() {}

// governed returns the socket as it is: the governor is for Linux.
func governed(udp hostUDP) (UDPConn, error) { return udp, nil }
