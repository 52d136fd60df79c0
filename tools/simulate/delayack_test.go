//go:build linux

package simulate

import (
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// ackDelay is how long Linux waits for an answer that can carry an acknowledgement.
const ackDelay = 40 * ms

// An ackDelayer adds delayed acknowledgements (RFC 1122 section 4.2.3.2) to a gVisor stack over IPv4,
// which acknowledges every segment at once. It holds a bare ACK back, and drops it if the connection
// sends another segment in that time.
type ackDelayer struct {
	next func(packet []byte)

	mu   sync.Mutex
	held map[[2]uint16]*time.Timer // held has the timers of the waiting ACKs, by local and remote port.
}

// sender returns the function through which a host's packets reach send.
func (p *plan) sender(send func([]byte)) func([]byte) {
	if !p.delayedAcks {
		return send
	}
	return delayingAcks(send)
}

// delayingAcks returns a function that passes packets to send, and delays or drops the bare ACKs among them.
func delayingAcks(send func([]byte)) func([]byte) {
	return (&ackDelayer{next: send, held: map[[2]uint16]*time.Timer{}}).send
}

func (d *ackDelayer) send(packet []byte) {
	ip := header.IPv4(packet)
	if header.IPVersion(packet) != 4 || ip.TransportProtocol() != header.TCPProtocolNumber {
		d.next(packet)
		return
	}
	segment := header.TCP(ip.Payload())
	ports := [2]uint16{segment.SourcePort(), segment.DestinationPort()}
	bare := segment.Flags() == header.TCPFlagAck && len(segment.Payload()) == 0
	reportsGap := len(segment.ParsedOptions().SACKBlocks) > 0

	d.mu.Lock()
	timer := d.held[ports]
	replaced := timer != nil && timer.Stop()
	hold := bare && !reportsGap && !replaced // Every second segment is acknowledged at once.
	if hold {
		d.held[ports] = time.AfterFunc(ackDelay, func() { d.next(packet) })
	}
	d.mu.Unlock()
	if !hold {
		d.next(packet)
	}
}
