package stack

import (
	"math"
	"slices"
	_ "unsafe" // The directive go:linkname needs this import.

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/parsers/ip"
)

// gVisor keeps a super-segment as one entry in its list of unacknowledged segments, but its loss recovery (RFC 8985)
// treats each entry as a single segment:
//
//   - It repeats only the first segment of a lost entry, so each further one takes another round trip.
//   - It probes a tail with the first segment of the last entry, but expects the D-SACK of the last segment. It then
//     takes a needless probe for a loss, and halves its window.
//
// Linux splits its entries in both cases, and this file does the same for gVisor.

// A sender stands for gVisor's private type of that name. Only pointers to it are meaningful.
type sender struct{}

//go:linkname splitSegment gvisor.dev/gvisor/pkg/tcpip/transport/tcp.(*sender).splitSeg
func splitSegment(s *sender, seg *queuedSegment, size int)

// splitInFlight splits entries until the last n bytes in flight are in single segments.
func splitInFlight(ep *tcp.Endpoint, n int) {
	ep.LockUser()
	defer ep.UnlockUser()

	inFlight := int(endpointSender.unacked.of(ep).Size(*endpointSender.next.of(ep)))
	if inFlight == 0 { // The endpoint may not even have a sender.
		return
	}

	mss := *endpointRepair.maxPayload.of(ep)
	for segment, packet := range endpointRepair.segments(ep) {
		size := packet.Data().Size()
		if spared := inFlight - n; size > mss && size > spared {
			size = max(spared/mss, 1) * mss
			splitSegment(endpointSender.of(ep), segment, size) // The rest is the next entry.
		}

		inFlight -= size
		if inFlight <= 0 {
			return
		}
	}
}

// splitTail prepares an endpoint for a tail loss probe.
func splitTail(ep *tcp.Endpoint) { splitInFlight(ep, 1) }

// splitAll prepares an endpoint for the repair of any segment.
func splitAll(ep *tcp.Endpoint) { splitInFlight(ep, math.MaxInt32) }

// A lossReport asks deliverDeferred to split a connection's entries, and then to deliver an acknowledgement.
type lossReport struct {
	ep       *tcp.Endpoint
	protocol tcpip.NetworkProtocolNumber
	ack      []byte // ack is owned. It is nil if Stack.Input has delivered the packet.
}

// noteLoss has a connection's entries split if a segment reports a loss. Stack.Input must not wait for the connection's
// lock, so deliverDeferred does that. noteLoss reports whether deliverDeferred will also deliver the packet.
//
// A bare acknowledgement waits for the split, because gVisor applies a SACK block to whole entries. It would otherwise
// misjudge which segments have arrived, and leave losses to its retransmission timer. Any other segment must keep its
// place in the stream.
func (s *Stack) noteLoss(h *ip.Header) (isDeferred bool) {
	if !reportsLoss(h) {
		return false
	}
	ep, ok := s.findTCP(flowOf(h)).(*tcp.Endpoint)
	if !ok {
		return false
	}

	report := lossReport{ep: ep, protocol: networkProtocol(h.Dst())}
	segment := header.TCP(h.Payload())
	if segment.Flags() == header.TCPFlagAck && len(segment.Payload()) == 0 {
		report.ack = slices.Clone(h.Packet)
	}

	select {
	case s.lossy <- report:
		return report.ack != nil
	default: // The next acknowledgement reports the loss again.
		return false
	}
}

// handleLoss does the work that noteLoss has deferred.
func (s *Stack) handleLoss(report lossReport) {
	splitAll(report.ep)
	if report.ack != nil && !s.endpoint.isFrozen.Load() {
		s.deliver(report.protocol, report.ack)
	}
}

// reportsLoss reports whether a packet is a TCP segment with a SACK block behind a gap (RFC 2018).
func reportsLoss(h *ip.Header) bool {
	segment := header.TCP(h.Payload())
	if h.Proto != ip.TCP || h.Fragment == ip.Later || len(segment) < header.TCPMinimumSize {
		return false
	}
	if end := int(segment.DataOffset()); end <= header.TCPMinimumSize || end > len(segment) {
		return false
	}

	for _, block := range segment.ParsedOptions().SACKBlocks {
		if seqnum.Value(segment.AckNumber()).LessThan(block.Start) {
			return true
		}
	}
	return false
}
