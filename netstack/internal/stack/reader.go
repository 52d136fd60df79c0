package stack

import (
	"os"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"

	"sheaf/internal/base/supersegment"
	"sheaf/parsers/ip"
)

// A reader takes the packets out of an endpoint's queue. It does the work that gVisor leaves to a network card: it
// completes the TCP checksums, and splits the super-segments that its caller does not want whole.
type reader struct {
	endpoint *endpoint

	buffer    []byte              // buffer holds the last super-segment.
	splitting supersegment.Packet // splitting is that super-segment, unless it has stayed whole.
	next      int                 // next is the index of its first unread segment.
}

// read implements Stack.ReadWhole. It drains the queue before it reports that the endpoint is closed.
func (r *reader) read(
	bufs [][]byte, sizes []int, wanted func(supersegment.Packet) bool,
) (n int, whole supersegment.Packet, err error) {
	for n < len(bufs) && whole.Bytes() == nil {
		if r.next < r.splitting.Count().Packets {
			sizes[n] = r.copyNextSegment(bufs[n])
			n++
			continue
		}

		p := r.endpoint.pop(n == 0)
		switch {
		case p == nil && n == 0:
			return 0, whole, os.ErrClosed
		case p == nil:
			return n, whole, nil
		case segmentsOf(p) > 1:
			whole = r.load(p, wanted)
		default:
			sizes[n] = copySingle(bufs[n], p)
			n++
		}
		p.DecRef()
	}
	return n, whole, nil
}

// load copies a super-segment into the buffer. It returns the super-segment if that stays whole, and otherwise leaves
// it to copyNextSegment.
func (r *reader) load(p *stack.PacketBuffer, wanted func(supersegment.Packet) bool) supersegment.Packet {
	r.buffer = slices.Grow(r.buffer[:0], p.Size())[:p.Size()]
	copyPacket(r.buffer, p)
	r.splitting = supersegment.Packet{}
	r.next = 0

	size := int(p.GSOOptions.MSS)
	if whole, isPlain := supersegment.Plain(r.buffer, size); isPlain && wanted != nil && wanted(whole) {
		whole.SetChecksums()
		r.endpoint.unread.release(whole.Count().Packets)
		return whole
	}

	r.splitting, _ = supersegment.New(r.buffer, ip.TCP, int(p.GSOOptions.L3HdrLen), size) // gVisor's headers are valid.
	return supersegment.Packet{}
}

// copyNextSegment copies the first unread segment of the super-segment, and returns its length.
func (r *reader) copyNextSegment(dst []byte) int {
	segment := r.splitting.AppendSegment(dst[:0], r.next)
	r.next++
	r.endpoint.unread.release(1)

	// gVisor numbers no packet that has DF set (RFC 6864 section 4.1). Identifications that start again with each
	// super-segment would cost bytes on the link.
	if h := header.IPv4(segment); header.IPVersion(h) == header.IPv4Version && h.Flags()&header.IPv4FlagDontFragment != 0 {
		h.SetID(0)
		h.SetChecksum(0)
		h.SetChecksum(^h.CalculateChecksum())
	}
	return len(segment)
}

// copySingle copies a packet that is no super-segment, and returns its length.
func copySingle(dst []byte, p *stack.PacketBuffer) int {
	n := copyPacket(dst, p)
	if gso := p.GSOOptions; gso.NeedsCsum {
		supersegment.FinishChecksum(dst[gso.L3HdrLen:n], int(gso.CsumOffset))
	}
	return n
}

func copyPacket(dst []byte, p *stack.PacketBuffer) int {
	n := 0
	views, skip := p.AsViewList()
	for v := views.Front(); v != nil; v = v.Next() {
		b := v.AsSlice()
		if skip >= len(b) {
			skip -= len(b)
			continue
		}
		n += copy(dst[n:], b[skip:])
		skip = 0
	}
	return n
}

// segmentsOf returns how many packets an outgoing packet stands for.
func segmentsOf(p *stack.PacketBuffer) int {
	if p.GSOOptions.Type == stack.GSONone || p.GSOOptions.MSS == 0 {
		return 1
	}
	return 1 + max(p.Data().Size()-1, 0)/int(p.GSOOptions.MSS)
}
