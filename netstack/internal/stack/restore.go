package stack

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// restoreTimeout limits a handshake that needs no host, and so fails only if gVisor rejects the saved numbers.
const restoreTimeout = 5 * time.Second

var errDamagedTCP = errors.New("stack: the saved connection is damaged")

// Restore continues a connection of the gateway's previous process. The stack must be frozen, because it takes the
// host's part in a handshake with the saved numbers, and then sends the bytes in flight again.
func (s *Stack) Restore(saved *carryover.TCP) (relay.Stream, error) {
	isValid := saved.Local.IsValid() && saved.Remote.IsValid() && saved.Local.Port() != 0 &&
		saved.Local.Addr().Is4() == saved.Remote.Addr().Is4() &&
		saved.MaxPayload > 0 && max(saved.SendScale, saved.ReceiveScale) <= header.MaxWndScale
	if !isValid {
		return nil, errDamagedTCP
	}

	ctx, cancel := context.WithTimeout(context.Background(), restoreTimeout)
	defer cancel()
	c, err := s.dial(ctx, saved.Local, saved.Remote, budget.ConnectionCost, func(ep *tcp.Endpoint) {
		s.renumber(ep, saved)
		s.deliver(networkProtocol(saved.Local.Addr()), acceptance(saved))
	})
	if err != nil {
		return nil, err
	}
	c.account.isDialled = saved.IsDialled

	if err := c.resend(saved); err != nil {
		c.Reset()
		c.Close()
		return nil, fmt.Errorf("%w: %w", errDamagedTCP, err)
	}
	s.deliver(networkProtocol(saved.Local.Addr()), lastSegment(saved))

	if saved.OwesWindow && !saved.HasReceivedFIN {
		s.owingWindows = append(s.owingWindows, saved)
	}
	return c, nil
}

// renumber gives a handshake the saved numbers in place of its own.
func (s *Stack) renumber(ep *tcp.Endpoint, saved *carryover.TCP) {
	ep.LockUser()
	defer ep.UnlockUser()
	*endpointRepair.firstSequence.of(ep) = seqnum.Value(saved.SendUnacknowledged - 1)
	*endpointRepair.offeredScale.of(ep) = int(saved.ReceiveScale)

	// A host drops a segment whose timestamp is older than the last one (RFC 7323 section 5.3).
	*endpointRepair.clockOffset.of(ep) += saved.Clock - s.timestampOf(ep)
}

// resend makes gVisor count the bytes in flight as sent, all at once. It would otherwise ignore the acknowledgement of
// a host that has more of them than the first congestion window allows.
func (c *conn) resend(saved *carryover.TCP) error {
	ep := c.account.ep
	ep.LockUser()
	congestion := endpointRepair.congestion.of(ep)
	firstWindow := *congestion
	*congestion = math.MaxInt32
	*c.account.queues.window = seqnum.Size(len(saved.InFlight) + 1)
	ep.UnlockUser()

	var err error
	if len(saved.InFlight) > 0 {
		err = c.write(saved.InFlight)
	}
	if err == nil && saved.HasSentFIN {
		err = c.CloseWrite()
	}

	ep.LockUser()
	defer ep.UnlockUser()
	*congestion = firstWindow
	*c.account.queues.window = seqnum.Size(saved.SendWindow)
	return err
}

// acceptance returns the SYN-ACK that gives a connection the saved options.
func acceptance(saved *carryover.TCP) []byte {
	options := make([]byte, header.TCPOptionsMaximumSize)
	n := header.EncodeMSSOption(min(uint32(saved.MaxPayload)+optionRoom(saved), math.MaxUint16), options)
	if saved.SendScale != 0 || saved.ReceiveScale != 0 {
		n += header.EncodeWSOption(int(saved.SendScale), options[n:])
	}
	if saved.HasSACK {
		n += header.EncodeSACKPermittedOption(options[n:])
	}
	fields := header.TCPFields{SeqNum: saved.ReceiveNext - 1, Flags: header.TCPFlagSyn | header.TCPFlagAck}
	return fromHost(saved, fields, options[:n])
}

// optionRoom returns how many bytes of the MSS gVisor keeps free for the longest options of a connection.
func optionRoom(saved *carryover.TCP) (bytes uint32) {
	const timestamps, sackBlocks = 12, 4 + 8*header.TCPMaxSACKBlocks // Both include their padding.
	if saved.HasTimestamps {
		bytes += timestamps
	}
	if saved.HasSACK {
		bytes += sackBlocks
	}
	return min(bytes, header.TCPOptionsMaximumSize)
}

// lastSegment repeats the host's window, and its FIN if that has arrived.
func lastSegment(saved *carryover.TCP) []byte {
	if saved.HasReceivedFIN {
		return emptySegment(saved, saved.ReceiveNext, header.TCPFlagAck|header.TCPFlagFin)
	}
	return emptySegment(saved, saved.ReceiveNext, header.TCPFlagAck)
}

// windowProbe returns an old segment, which makes gVisor announce its window (RFC 9293 section 3.10.7.4).
// The host's own next probe may be two minutes away.
func windowProbe(saved *carryover.TCP) []byte {
	return emptySegment(saved, saved.ReceiveNext-1, header.TCPFlagAck)
}

// emptySegment returns one with the host's window.
func emptySegment(saved *carryover.TCP, sequence uint32, flags header.TCPFlags) []byte {
	fields := header.TCPFields{SeqNum: sequence, Flags: flags, WindowSize: uint16(saved.SendWindow >> saved.SendScale)}
	return fromHost(saved, fields, make([]byte, 0, header.TCPOptionsMaximumSize))
}

// fromHost completes a segment in the host's name. The options must have the capacity for a whole header's.
func fromHost(saved *carryover.TCP, fields header.TCPFields, options []byte) []byte {
	n := len(options)
	options = options[:header.TCPOptionsMaximumSize]
	if saved.HasTimestamps {
		n += header.EncodeTSOption(saved.RecentClock, 0, options[n:])
	}
	n += header.AddTCPOptionPadding(options, n)

	fields.SrcPort = saved.Remote.Port()
	fields.DstPort = saved.Local.Port()
	fields.AckNum = saved.SendUnacknowledged
	fields.DataOffset = uint8(header.TCPMinimumSize + n)
	return tcpsegment.AppendWithOptions(nil, saved.Remote.Addr(), saved.Local.Addr(), &fields, options[:n])
}
