//go:build !linux

package socket

// segmentControl returns nil, because only Linux cuts a write into datagrams.
func segmentControl(UDPConn) []byte { return nil }
