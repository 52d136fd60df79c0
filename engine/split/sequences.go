package split

import (
	"encoding/binary"
	"sync/atomic"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers/ip"
)

// sequenceBits sets the size of a sequenceTable.
const sequenceBits = 13

// A sequenceTable recognises the hosts' TCP keepalives, which the gateway answers without a sign to the relay. It has
// the next sequence number of each connection, under a hash of the sender's address and the ports. If two connections
// share a slot, some of their keepalives go uncounted. It is safe for concurrent use.
type sequenceTable [1 << sequenceBits]atomic.Uint32

// isKeepalive follows a host's packet, and reports whether it is a keepalive. Such a segment begins one before the
// next sequence number, and has at most one byte (RFC 9293 section 3.8.4). The packet is borrowed.
func (t *sequenceTable) isKeepalive(h *ip.Header) bool {
	segment := header.TCP(h.Payload())
	if h.Proto != ip.TCP || h.Fragment == ip.Later || len(segment) < header.TCPMinimumSize {
		return false
	}

	const goldenRatio = 0x9e3779b1
	address := h.Src().As16()
	key := binary.BigEndian.Uint32(address[12:])*goldenRatio ^ binary.BigEndian.Uint32(segment)
	slot := &t[key*goldenRatio>>(32-sequenceBits)]

	start := seqnum.Value(segment.SequenceNumber())
	length := max(len(segment)-int(segment.DataOffset()), 0)
	if length <= 1 && start.Add(1) == seqnum.Value(slot.Load()) {
		return true
	}
	slot.Store(uint32(start.Add(seqnum.Size(length))))
	return false
}
