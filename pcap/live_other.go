//go:build !linux

package pcap

import (
	"context"
	"errors"
)

type socket struct{}

var errNoLive = errors.New("live capture requires Linux; capture to a file with tcpdump or Wireshark instead")

// Listen fails: it needs Linux.
func Listen(context.Context, string) (*Live, error) { return nil, errNoLive }

// Next fails: it needs Linux.
func (l *Live) Next() (Packet, error) { return Packet{}, errNoLive }

// Stats returns the counts so far.
func (l *Live) Stats() LiveStats { return l.stats }

// Close does nothing.
func (l *Live) Close() error { return nil }
