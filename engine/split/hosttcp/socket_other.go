//go:build !linux

package hosttcp

import (
	"errors"
	"net"
	"net/netip"
	"time"
)

func originalDestination(*net.TCPConn, bool) (netip.AddrPort, error) {
	return netip.AddrPort{}, errors.ErrUnsupported
}

// Unacknowledged implements [State]. Only Linux reports the number.
func (s *Socket) Unacknowledged() int { return 0 }

// Health implements [State]. Only Linux reports it.
func (s *Socket) Health() (retransmits, ended bool) { return false, false }

// hasPeerEnded reports false, because only Linux is asked.
func (s *Socket) hasPeerEnded() bool { return false }

// SegmentsReceived implements [State]. Only Linux reports it.
func (s *Socket) SegmentsReceived() uint64 { return 0 }

// Silence implements [State]. Only Linux reports it.
func (s *Socket) Silence() time.Duration { return 0 }
