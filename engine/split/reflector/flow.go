package reflector

import (
	"context"
	"net"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
)

// A key names a connection as the other host knows it. The gateway plays local, and the other host is remote.
type key struct{ local, remote netip.AddrPort }

// A flowState says how far a connection has got.
type flowState uint8

const (
	flowHeld      flowState = iota // The client's SYN has not been given to the kernel.
	flowAccepting                  // The kernel has yet to answer it.
	flowAnswered                   // The client has yet to complete the handshake.
	flowDialling
	flowOpen
	flowReleased // The socket has been closed, and the kernel may still be finishing the connection.
)

// A flow maps one connection to its alias. The reflector's lock guards it.
type flow struct {
	key
	// side is nil for the reflector's own test.
	side   *Side
	family *family
	alias  uint16
	// socket is the kernel's end. It is zero until a socket that dials has sent its SYN.
	socket netip.AddrPort

	state           flowState
	inward, outward closing
	isReset         bool
	lastSeen        time.Time
	// isn and kernelISN are the initial sequence numbers of a client and of the listener.
	isn, kernelISN uint32
	// abandon ends the request of a client that has given up. It is nil unless the flow is a request.
	abandon context.CancelFunc
	// accepted passes the socket to the request.
	accepted chan net.Conn
}

// A closing follows the FIN of one direction.
type closing struct {
	hasFIN, isAcknowledged bool
	// end is the sequence number after the FIN.
	end seqnum.Value
}

// follow records a segment that travels in the direction of own.
func follow(segment header.TCP, own, opposite *closing) {
	flags := segment.Flags()
	if flags.Contains(header.TCPFlagFin) {
		payload := len(segment) - int(segment.DataOffset())
		own.hasFIN = true
		own.end = seqnum.Value(segment.SequenceNumber()).Add(seqnum.Size(payload + 1))
	}
	if flags.Contains(header.TCPFlagAck) && opposite.hasFIN && seqnum.Value(segment.AckNumber()) == opposite.end {
		opposite.isAcknowledged = true
	}
}

// hasEnded reports whether the flow will have no further packets. The other host's reset counts only once the socket
// has been closed, because the kernel may have rejected its sequence number.
func (f *flow) hasEnded() bool {
	return (f.inward.isAcknowledged && f.outward.isAcknowledged) || (f.isReset && f.state == flowReleased)
}

func (f *flow) aliasEnd() netip.AddrPort { return netip.AddrPortFrom(f.family.Neighbour, f.alias) }
