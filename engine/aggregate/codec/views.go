package codec

import "sheaf/parsers"

// views holds what one direction knows about the flows of the reverse direction, from which it predicts
// acknowledgements and timestamp echoes. The encoder builds it from the frames that its gateway has decoded. The
// decoder builds it from the frames that its gateway sent, up to the last one that the peer acknowledged. Both
// ends therefore see the same segments (SPEC.md section 4.4).
type views struct {
	table    []view   // indexed by the peer's CID
	unpaired peerCID  // the peer's newest flow whose reverse direction is not known
	expected expected // this direction's flows that are expected to send an ACK
}

// A view holds what is known about one TCP flow in the reverse direction.
type view struct {
	key    parsers.FlowKey
	edges  [4]edge // its last segments, newest first
	count  int     // the number of valid edges
	tsval  uint32  // its newest TSval
	ack    uint32  // its newest acknowledgement number
	own    CID     // the flow of the same connection in this direction
	hasAck bool    // ack is valid
	valid  bool
}

// An edge records the sequence range and the TSval of a segment.
type edge struct{ begin, end, tsval uint32 }

// An item summarises one TCP segment, and updates the view of its flow in the reverse direction's state.
type item struct {
	key      parsers.FlowKey // key is a copy, so that an item does not keep an evicted context alive.
	cid      CID
	reverse  peerCID // for a new flow, the reverse direction of its connection
	begin    uint32
	end      uint32
	ack      uint32
	tsval    uint32
	fresh    bool
	payload  bool
	hasAck   bool // ack is valid
	hasTSval bool // tsval is valid
}

// view returns the view of a flow's reverse direction, or nil if that is not known.
func (s *state) view(f *context) *view {
	if f.reverse.none() {
		return nil
	}
	return &s.views.table[f.reverse.index()]
}

// viewAt returns the view for a peer's CID, or nil if there is none.
func (s *state) viewAt(p peerCID) *view {
	if p.index() >= uint32(len(s.views.table)) || !s.views.table[p.index()].valid {
		return nil
	}
	return &s.views.table[p.index()]
}

// apply updates the views with one segment of the reverse direction.
func (s *state) apply(it *item) {
	peer := asPeerCID(it.cid)
	for int(peer.index()) >= len(s.views.table) {
		s.views.table = append(s.views.table, view{})
	}
	v := &s.views.table[peer.index()]

	if it.fresh {
		// The CID may have belonged to another flow, whose pair ends here.
		if f := s.context(v.own); f != nil && f.reverse == peer {
			f.reverse = peerCID{}
		}

		*v = view{key: it.key, valid: true}
		if own := asOwnCID(it.reverse); s.context(own) != nil {
			s.pair(own, peer)
		} else {
			s.views.unpaired = peer
		}
	}

	// A segment that ends at the newest edge, such as a pure ACK, adds no edge.
	if v.count == 0 || v.edges[0].end != it.end {
		copy(v.edges[1:], v.edges[:3])
		v.edges[0] = edge{it.begin, it.end, it.tsval}
		v.count = min(v.count+1, len(v.edges))
	}

	if it.hasTSval {
		v.tsval = it.tsval
	}
	if it.hasAck {
		v.ack = it.ack
		v.hasAck = true
	}

	if it.payload && !v.own.none() {
		s.views.expected.push(v.own)
	}
}

// pair records that two flows are the two directions of one connection.
func (s *state) pair(own CID, peer peerCID) {
	s.context(own).reverse = peer
	s.views.table[peer.index()].own = own
	if s.views.unpaired == peer {
		s.views.unpaired = peerCID{}
	}
}

// edges returns the last segments of a flow's reverse direction, newest first.
func (s *state) edges(f *context) []edge {
	v := s.view(f)
	if v == nil {
		return nil
	}
	return v.edges[:v.count]
}

// expected is a linked list of the flows that are expected to send an ACK, oldest first. They have received
// payload since they last sent a segment.
type expected struct {
	nodes      []expectedNode // indexed by CID
	head, tail CID
	count      int
}

type expectedNode struct {
	prev, next CID
	listed     bool
}

func (e *expected) push(c CID) {
	for int(c.index()) >= len(e.nodes) {
		e.nodes = append(e.nodes, expectedNode{})
	}

	n := &e.nodes[c.index()]
	if n.listed {
		return
	}

	*n = expectedNode{prev: e.tail, listed: true}
	if !e.tail.none() {
		e.nodes[e.tail.index()].next = c
	} else {
		e.head = c
	}
	e.tail = c
	e.count++
}

func (e *expected) remove(c CID) {
	if int(c.index()) >= len(e.nodes) || !e.nodes[c.index()].listed {
		return
	}

	n := &e.nodes[c.index()]
	if !n.prev.none() {
		e.nodes[n.prev.index()].next = n.next
	} else {
		e.head = n.next
	}
	if !n.next.none() {
		e.nodes[n.next.index()].prev = n.prev
	} else {
		e.tail = n.prev
	}

	n.listed = false
	e.count--
}

// appendTo appends the listed CIDs, oldest first, until dst has max elements.
func (e *expected) appendTo(dst []CID, max int) []CID {
	for at := e.head; !at.none() && len(dst) < max; at = e.nodes[at.index()].next {
		dst = append(dst, at)
	}
	return dst
}
