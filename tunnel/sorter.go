package tunnel

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/net/ipv4"
)

// sortPace is how often at most packets of nobody's have a sorter look where its
// connections are now.
const sortPace = 10 * time.Millisecond

// A sorter is a socket that takes thin datagrams out of what quic-go reads, and gives each
// to the connection that is at its address.
//
// quic-go's Transport would hand them over too, but through one more goroutine and a queue
// of 32 that strangers can fill; and it would send them from whichever address the host
// likes.
type sorter struct {
	UDPConn
	responder *responder // nudges who sends from the address of no lane; or nil

	mu      sync.Mutex
	lanes   map[*quicConn]*Datagrams // the newest of each connection
	at      map[netip.AddrPort]*Datagrams
	indexed time.Time // when at was made
}

func newSorter(conn UDPConn) *sorter {
	return &sorter{UDPConn: conn, lanes: map[*quicConn]*Datagrams{}, at: map[netip.AddrPort]*Datagrams{}}
}

// add has d take the datagrams of a connection, until another does or it is over.
func (s *sorter) add(k *quicConn, d *Datagrams) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lanes[k] == nil {
		context.AfterFunc(k.Context(), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.lanes, k)
			s.index()
		})
	}
	s.lanes[k] = d
	s.index()
}

// index notes where the connections are. Of two at one address, which a NAT has given away
// again, the newer lane has it. mu is held.
func (s *sorter) index() {
	clear(s.at)
	for k, d := range s.lanes {
		addr := addrPortOf(k.RemoteAddr())
		if other := s.at[addr]; other == nil || other.lane.since.Before(d.lane.since) {
			s.at[addr] = d
		}
	}
	s.indexed = time.Now()
}

// ReadBatch returns when there is something for quic-go, which drops the thin datagrams
// that came with it.
func (s *sorter) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	for {
		n, err := s.UDPConn.ReadBatch(ms, flags)
		thin := 0
		for i := range n {
			if packet := ms[i].Buffers[0][:ms[i].N]; len(packet) > 0 && packet[0] <= maxFlags {
				if !s.sort(packet, addrPortOf(ms[i].Addr)) && s.responder != nil {
					s.responder.take(&ms[i], nil)
				}
				thin++
			}
		}
		if err != nil || thin == 0 || thin < n {
			return n, err
		}
	}
}

// sort gives a packet to the lane at its address. Nothing tells when a connection moves,
// so a packet that nobody takes is a reason to look. It reports whether there is a lane.
func (s *sorter) sort(packet []byte, from netip.AddrPort) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.at[from]
	if (d == nil || !d.take(packet)) && time.Since(s.indexed) >= sortPace {
		s.index()
		if moved := s.at[from]; moved != nil && moved != d {
			d = moved
			d.take(packet)
		}
	}
	return d != nil
}
