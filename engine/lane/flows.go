package lane

import (
	"net/netip"

	"sheaf/engine/wire"
	"sheaf/netstack"
	"sheaf/parsers"
)

// streamBytes is the memory of one entry of peerFlows, in a map that has just grown.
const streamBytes = 112

// minFlows is how many flows stay when a hub frees a peer's tables. Closed ones would otherwise keep that peer heavy.
const minFlows = 256

// resetBatch is how many resets are delivered together. It bounds their buffer at 4 kB.
const resetBatch = 64

// peerFlows remembers the TCP connections that end in the peer's userspace stack. They are
// lost when the peer restarts, and a host that only listens could take minutes to notice.
// The next Hello reveals the restart, and this end then resets the connections.
type peerFlows struct {
	instance [8]byte                    // instance identifies the peer's process.
	ends     bool                       // ends is set if connections end with that process.
	next     map[parsers.FlowKey]uint32 // next is each flow's next sequence number from the peer.
	limit    int                        // limit bounds next. Further flows get no reset.
}

// held returns the memory in use, in bytes.
func (s *peerFlows) held() int { return len(s.next) * streamBytes }

// begin records the peer's Hello. If the peer has restarted, it returns the lost flows with
// the sequence numbers that their hosts expect.
func (s *peerFlows) begin(h wire.Hello) (over map[parsers.FlowKey]uint32) {
	if h.Instance != s.instance {
		over = s.next
		s.next = nil
	}
	s.instance = h.Instance
	s.ends = h.Ends
	return over
}

// keep records the flows of an epoch that has ended. Those of earlier epochs stay while
// there is room.
func (s *peerFlows) keep(list func(func(parsers.FlowKey, uint32))) {
	if !s.ends {
		return
	}

	old := s.next
	s.next = make(map[parsers.FlowKey]uint32)
	add := func(key parsers.FlowKey, next uint32) {
		// Split mode sends its own messages as flows from the unspecified address. No host waits for those.
		if len(s.next) < s.limit && !key.SrcAddr().IsUnspecified() {
			s.next[key] = next
		}
	}

	list(add)
	for key, next := range old {
		if _, newer := s.next[key]; !newer {
			add(key, next)
		}
	}
}

// resetFlows delivers a TCP reset for each flow, as if the peer had sent it.
func (l *Lane) resetFlows(flows map[parsers.FlowKey]uint32) {
	if len(flows) == 0 {
		return
	}
	l.Log.Info("peer restarted or was replaced, resetting the connections that ended there",
		"peer", l.Peer, "lane", l.Class, "connections", len(flows))

	var buf []byte
	var packets [][]byte
	for key, next := range flows {
		start := len(buf)
		from := netip.AddrPortFrom(key.SrcAddr(), key.SrcPort)
		to := netip.AddrPortFrom(key.DstAddr(), key.DstPort)
		buf = netstack.AppendReset(buf, from, to, next)
		packets = append(packets, buf[start:len(buf):len(buf)])
		if len(packets) == resetBatch {
			l.Deliver(packets)
			buf = buf[:0]
			packets = packets[:0]
		}
	}
	if len(packets) > 0 {
		l.Deliver(packets)
	}
}
