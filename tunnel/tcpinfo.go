package tunnel

import (
	"context"
	"net"
	"time"

	"github.com/quic-go/quic-go"
)

// A tcpProbed is a stream as a pulse sees it.
type tcpProbed struct {
	*tcpStream
	keep  net.KeepAliveConfig // while nothing is asked
	relax *time.Timer         // ends the last question; nil before the first
}

// probed is nil where what came is not counted.
func (s *tcpStream) probed(keep net.KeepAliveConfig) probed {
	if _, ok := s.tcp.Info(); !ok {
		return nil
	}
	return &tcpProbed{tcpStream: s, keep: keep}
}

// Context ends with the stream.
func (p *tcpProbed) Context() context.Context { return p.over }

// ConnectionStats returns the kernel's counts of segments and its smoothed
// round-trip time; nothing else.
func (p *tcpProbed) ConnectionStats() quic.ConnectionStats {
	info, _ := p.tcp.Info()
	return quic.ConnectionStats{PacketsSent: info.Sent, PacketsReceived: info.Received, SmoothedRTT: info.RTT}
}

// SendDatagram has the kernel ask the other end for a sign of life: at once, and
// until the pulse has judged the answer.
func (p *tcpProbed) SendDatagram([]byte) error {
	now := p.keep
	now.Idle = now.Interval
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.relax != nil {
		p.relax.Stop() // or it would end this one before its time
	}
	p.relax = time.AfterFunc(loseAfter, func() { p.tcp.SetKeepAliveConfig(p.keep) })
	return p.tcp.SetKeepAliveConfig(now)
}

// rtt returns the kernel's smoothed round-trip time, or 0.
func (s *tcpStream) rtt() time.Duration {
	info, _ := s.tcp.Info()
	return info.RTT
}

// wasReset reports whether the connection is gone altogether, rather than closed
// by the other end in its direction only. Where the system does not tell, it is what
// the writing side was told.
func (s *tcpStream) wasReset() bool {
	if info, ok := s.tcp.Info(); ok {
		return info.Closed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err != nil
}
