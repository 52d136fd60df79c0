//go:build !linux

package split

import (
	"errors"
	"net"
	"net/netip"
	"time"
)

func originalDestination(*net.TCPConn, bool) (netip.AddrPort, error) {
	return netip.AddrPort{}, errors.ErrUnsupported
}

// Unacknowledged implements hostConn. Only Linux reports the number.
func (s *socket) Unacknowledged() int { return 0 }

// Health implements hostConn. Only Linux reports it.
func (s *socket) Health() (retransmits, ended bool) { return false, false }

// hasPeerEnded reports false, because only Linux is asked.
func (s *socket) hasPeerEnded() bool { return false }

// SegmentsReceived implements hostConn. Only Linux reports it.
func (s *socket) SegmentsReceived() uint64 { return 0 }

// Silence implements hostConn. Only Linux reports it.
func (s *socket) Silence() time.Duration { return 0 }
