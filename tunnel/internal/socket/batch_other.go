//go:build !linux

package socket

// segmentControl returns nil, because UDP segmentation offload is used only on
// Linux.
func segmentControl(UDPConn) []byte { return nil }
