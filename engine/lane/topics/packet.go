package topics

import "sheaf/engine/aggregate/codec"

// A packet divides the size and the cost of a packet among the parts of its payload, from front to
// back. The peer has coded each message as a span, and a part bears the cost of the spans that it
// covers. The headers are divided by length.
type packet struct {
	arrival     *codec.Arrival // borrowed until Scanner.Add returns
	size        int            // size is the length of the hosts' packets.
	literalCost float64
	common      float64 // common is the cost that belongs to no span.

	// The span with the index next starts at offset start, and those before it have cost before.
	next, start int
	before      float64

	// These fields hold what has been given out.
	in  int
	out float64
}

// begin starts on a packet whose whole group has the given cost.
func (p *packet) begin(a *codec.Arrival, size int, cost, literalCost float64) {
	*p = packet{arrival: a, size: size, literalCost: literalCost, common: cost}
	if spans := a.Group.Spans; len(spans) > 1 {
		for k := range spans {
			p.common -= p.spanCost(k)
		}
	}
}

func (p *packet) spanCost(k int) float64 {
	s := &p.arrival.Group.Spans[k]
	return float64(s.Bits)/8 + float64(s.Literals)*p.literalCost
}

// take returns the bytes of the packet and of the frame that belong to the payload from the previous
// end up to this one.
func (p *packet) take(end int) (in int, out float64) {
	a := p.arrival
	in = int(int64(p.size) * int64(end) / int64(len(a.Payload)))
	out = p.common * float64(end) / float64(len(a.Payload))
	if spans := len(a.Group.Spans); spans > 1 {
		for ; p.next < spans; p.next++ {
			n := a.SpanLen(p.next)
			cost := p.spanCost(p.next)
			if p.start+n > end {
				out += cost * float64(end-p.start) / float64(n)
				break
			}
			p.start += n
			p.before += cost
		}
		out += p.before
	}
	in, p.in = in-p.in, in
	out, p.out = out-p.out, out
	return in, max(out, 0) / float64(len(a.Group.Members))
}
