package tunnel

import (
	"bytes"
	"net"
	"sync/atomic"
	"time"
)

const (
	// maxRepeated is the largest UDP payload that is sent twice: the packets of bulk are
	// full, and so larger.
	maxRepeated = minPacket / 2
	// maxRepeats is how many copies of a socket wait at a time, in less than 1 MiB;
	// packets beyond are sent once.
	maxRepeats = 1024
	// longHeader marks the packets of a handshake (RFC 9000 section 17.2), which may go to
	// an address that nobody has proven.
	longHeader = 0x80
)

// A repeater sends small packets of QUIC a second time, a moment later: the simplest
// forward error correction. A lane is ordered, so without it one lost packet holds up all
// flows for a round trip. The other end needs nothing for it: QUIC discards a packet whose
// number it has seen (RFC 9000 section 12.3).
type repeater struct {
	UDPConn
	after   time.Duration
	waiting atomic.Int64 // copies
}

// repeating returns conn with small packets sent again after a time, or as it is for 0.
func repeating(conn UDPConn, after time.Duration) UDPConn {
	if after <= 0 {
		return conn
	}
	return &repeater{UDPConn: conn, after: after}
}

// WriteMsgUDP implements quic.OOBCapablePacketConn.
func (r *repeater) WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	n, oobn, err = r.UDPConn.WriteMsgUDP(b, oob, addr)
	if err != nil || n == 0 || n > maxRepeated || b[0]&longHeader != 0 {
		return n, oobn, err
	}
	if r.waiting.Add(1) > maxRepeats {
		r.waiting.Add(-1)
		return n, oobn, nil
	}
	packet, control := bytes.Clone(b), bytes.Clone(oob)
	time.AfterFunc(r.after, func() {
		defer r.waiting.Add(-1)
		writeCopy(r.UDPConn, packet, control, addr)
	})
	return n, oobn, nil
}
