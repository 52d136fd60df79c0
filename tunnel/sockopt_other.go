//go:build !linux

package tunnel

import (
	"net"
	"syscall"
)

// limitUnsent does nothing: the kernel's send buffer is what bounds unsent bytes.
func limitUnsent(*net.TCPConn, int) {}

// limitSegment does nothing: segments are as large as the devices at both ends take.
func limitSegment(int) func(_, _ string, _ syscall.RawConn) error { return nil }

// pathMTU is not known.
func pathMTU(net.Addr) int { return 0 }

// Info is not known.
func (hostTCP) Info() (TCPInfo, bool) { return TCPInfo{}, false }
