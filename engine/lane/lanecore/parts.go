package lanecore

// The pacer limits a frame's content, because the frame's size is known only once it has been encoded. A long window's
// messages often exceed that limit, and yet fit into one datagram. The codec therefore encodes them in parts. Each part
// ends where a frame would, but the frame goes on while its real size leaves room for the next part.
//
// A part with anything that a host is waiting for is the last one of its frame. Whatever the content is, an urgent
// message is thus followed by less than one part, as it would be if each part were a frame.

// A frameSize measures the packets of a frame, or of a part of it.
type frameSize struct {
	packets int
	bytes   int // bytes is the size of the packets.
	content int // content is the codec's measure of them, in which the copies of a payload hardly count.
	encoded int // encoded is their size in the frame.
}

func (s frameSize) minus(o frameSize) frameSize {
	return frameSize{s.packets - o.packets, s.bytes - o.bytes, s.content - o.content, s.encoded - o.encoded}
}

// parts describes the parts of a frame that precede the current one. The zero value has none.
type parts struct {
	total       frameSize
	mostPackets int     // mostPackets is the largest number of packets in a part.
	worstCost   float64 // worstCost is a part's highest ratio of its encoded size to its content.
}

// with returns the parts after the current one has ended. total measures all of them.
func (p parts) with(total frameSize) parts {
	part := total.minus(p.total)
	return parts{
		total:       total,
		mostPackets: max(p.mostPackets, part.packets),
		worstCost:   max(p.worstCost, float64(part.encoded)/float64(part.content)),
	}
}

// sizeWith returns the frame's expected size with more content. If the content compresses worse than before, the frame
// may need the stream and several packets, as that content would have by itself.
func (p parts) sizeWith(content int) int { return p.total.encoded + int(p.worstCost*float64(content)) }
