package stack

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"net/netip"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/relay"
)

// This file and restore.go let the gateway's next process continue a connection, as TCP_REPAIR does in Linux. gVisor can
// save its own endpoints, but only the same version of gVisor can read those.

// repairFields locates the state of a connection for which gVisor has no option.
type repairFields struct {
	sendScale, receiveScale endpointField[uint8]
	maxPayload, congestion  endpointField[int]
	clockOffset             endpointField[uint32]
	// These two are the choices of a handshake that is in progress.
	firstSequence endpointField[seqnum.Value]
	offeredScale  endpointField[int]

	// firstQueued is the head of the list of unacknowledged segments. The other two are fields of a segment.
	firstQueued, nextQueued endpointField[*queuedSegment]
	queuedPacket            endpointField[*stack.PacketBuffer]
}

// A queuedSegment stands for gVisor's private type of segment. Only pointers to it are meaningful.
type queuedSegment struct{}

// The fields are resolved at start-up. With an incompatible gVisor, New returns the error.
var endpointRepair, errEndpointRepair = resolveRepairFields()

func resolveRepairFields() (f repairFields, err error) {
	head := []string{"snd", "writeList", "writeList", "head"}
	_, errFirst := f.firstQueued.find(head...)
	_, errNext := f.nextQueued.find(append(head, "next")...)
	err = errors.Join(
		f.sendScale.resolve("snd", "SndWndScale"), f.receiveScale.resolve("rcv", "RcvWndScale"),
		f.maxPayload.resolve("snd", "MaxPayloadSize"), f.congestion.resolve("snd", "SndCwnd"),
		f.firstSequence.resolve("h", "iss"), f.offeredScale.resolve("h", "rcvWndScale"),
		f.clockOffset.resolve("TSOffset", "milliseconds"),
		errFirst, errNext, f.queuedPacket.resolve(append(head, "pkt")...),
	)
	return f, err
}

// segments yields the segments that the host has not acknowledged, each with its payload. The caller holds the
// endpoint's lock, and may insert segments behind the current one.
func (f *repairFields) segments(ep *tcp.Endpoint) iter.Seq2[*queuedSegment, *stack.PacketBuffer] {
	return func(yield func(*queuedSegment, *stack.PacketBuffer) bool) {
		depth := len(f.firstQueued.index)
		for segment := f.firstQueued.value(ep); !segment.IsNil(); {
			packet := segment.Elem().FieldByIndex(f.queuedPacket.index[depth:])
			if !yield((*queuedSegment)(segment.UnsafePointer()), (*stack.PacketBuffer)(packet.UnsafePointer())) {
				return
			}
			segment = segment.Elem().FieldByIndex(f.nextQueued.index[depth:])
		}
	}
}

// queued returns a copy of the bytes that the host has not acknowledged. The caller holds the endpoint's lock.
func (f *repairFields) queued(ep *tcp.Endpoint) (bytes []byte) {
	for _, packet := range f.segments(ep) {
		bytes = append(bytes, packet.Data().AsRange().ToSlice()...)
	}
	return bytes
}

// Freeze makes the stack drop all packets in both directions, so that no host learns more than the saved state has.
// The hosts repeat their segments for the next process.
func (s *Stack) Freeze() { s.endpoint.isFrozen.Store(true) }

// Thaw undoes Freeze, and sends the window updates that the restored connections owe.
func (s *Stack) Thaw() {
	s.endpoint.isFrozen.Store(false)
	for _, saved := range s.owingWindows {
		s.deliver(networkProtocol(saved.Local.Addr()), windowProbe(saved))
	}
	s.owingWindows = nil
}

// Others returns the connections that are not among the parts, by the addresses of the stack's end and the host.
func (s *Stack) Others(parts map[carryover.Part]bool) (others [][2]netip.AddrPort) {
	s.accounts.mu.RLock()
	defer s.accounts.mu.RUnlock()
	for f, a := range s.accounts.byFlow {
		if !parts[connPart{a.conn.Load()}] {
			others = append(others, [2]netip.AddrPort{f.local, f.remote})
		}
	}
	return others
}

// ResetOthers resets those connections.
func (s *Stack) ResetOthers(parts map[carryover.Part]bool) {
	for _, addrs := range s.Others(parts) {
		if ep := s.findTCP(flow{addrs[0], addrs[1]}); ep != nil {
			ep.Abort()
		}
	}
}

// Parts implements [carryover.Saver].
func (c *conn) Parts() []carryover.Part { return []carryover.Part{connPart{c}} }

type connPart struct{ conn *conn }

// Freeze implements [carryover.Part].
func (p connPart) Freeze(parked func()) {
	c := p.conn
	c.frozen.Store(relay.NewFrozen(parked))
	c.wakeReader()
	c.wakeWriter()
}

// Save implements [carryover.Part]. The stack must be frozen.
func (p connPart) Save(to carryover.Slot) error {
	c := p.conn
	end := to.Own
	unreadAbove := len(end.Unread)

	// gVisor may still be working on the last segments. The state is taken between two of them, with no byte unread.
	for isSaved := false; !isSaved; {
		var err error
		end.Unread, err = c.appendUnread(end.Unread)
		if err != io.EOF && err != relay.ErrWouldBlock {
			end.IsBroken = true
			return nil
		}
		if isSaved, err = c.saveEndpoint(end); err != nil {
			return err
		}
	}

	if end.TCP != nil {
		end.TCP.OwesWindow = len(end.Unread) > unreadAbove
	}
	return nil
}

// appendUnread appends the bytes that have arrived, and returns the error of the read that follows them.
func (c *conn) appendUnread(dst []byte) ([]byte, error) {
	var chunk [4 << 10]byte
	for {
		n, err := c.read(chunk[:])
		dst = append(dst, chunk[:n]...)
		if err != nil {
			return dst, err
		}
	}
}

// saveEndpoint adds gVisor's state to an end. It reports false if further bytes have arrived, which must be read first.
func (c *conn) saveEndpoint(end *carryover.End) (isSaved bool, _ error) {
	a := c.account
	a.collapsed.mu.Lock()
	defer a.collapsed.mu.Unlock()
	a.ep.LockUser()
	defer a.ep.UnlockUser()
	if a.ep.RcvBufUsed > 0 || len(a.collapsed.bytes) > 0 {
		return false, nil
	}

	state := a.ep.EndpointState()
	if state == tcp.StateTimeWait || state == tcp.StateClose || state == tcp.StateError {
		end.IsClosed = true
		end.IsBroken = end.IsBroken || state == tcp.StateError
		return true, nil
	}

	// A FIN takes a sequence number. One that still waits behind bytes is left to the relay, which repeats it.
	queued := endpointRepair.queued(a.ep)
	sent := int(a.queues.sendUnacked.Size(*endpointSender.next.of(a.ep)))
	isFINAcknowledged := state == tcp.StateFinWait2
	saved := c.describe()
	saved.HasSentFIN = isFINAcknowledged || sent > len(queued)
	saved.InFlight = queued[:min(sent, len(queued))]
	if isFINAcknowledged {
		saved.SendUnacknowledged--
	}
	if len(queued) != max(*a.queues.unacked, 0) || sent > len(queued)+1 {
		return true, fmt.Errorf("stack: %d bytes are queued, but %d are unacknowledged, and %d in flight",
			len(queued), *a.queues.unacked, sent)
	}

	end.TCP = saved
	end.Unsent = slices.Concat(queued[len(saved.InFlight):], c.frozen.Load().Unsent(), end.Unsent)
	end.IsClosed = saved.HasSentFIN
	return true, nil
}

// describe returns the connection's numbers and options. The caller holds the endpoint's lock.
func (c *conn) describe() *carryover.TCP {
	a := c.account
	ep := a.ep
	saved := &carryover.TCP{
		Local:              a.flow.local,
		Remote:             a.flow.remote,
		IsDialled:          a.isDialled,
		SendUnacknowledged: uint32(*a.queues.sendUnacked),
		SendWindow:         uint32(*a.queues.window),
		ReceiveNext:        uint32(*a.queues.receiveNext),
		HasReceivedFIN:     ep.RcvClosed,
		MaxPayload:         *endpointRepair.maxPayload.of(ep),
		SendScale:          *endpointRepair.sendScale.of(ep),
		ReceiveScale:       *endpointRepair.receiveScale.of(ep),
		HasSACK:            ep.SACKPermitted,
		HasTimestamps:      ep.SendTSOk,
		Clock:              c.stack.timestampOf(ep),
		RecentClock:        ep.RecentTS,
	}
	if saved.HasReceivedFIN {
		saved.ReceiveNext--
	}
	return saved
}

// timestampOf returns the timestamp that an endpoint would send now. The caller holds its lock.
func (s *Stack) timestampOf(ep *tcp.Endpoint) uint32 {
	return ep.TSOffset.TSVal(s.stack.Clock().NowMonotonic())
}
