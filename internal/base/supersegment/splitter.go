package supersegment

import "slices"

// A Splitter holds the segments of one super-segment at a time. Those of a plain one take at most 78 kB. The zero value
// is ready for use.
type Splitter struct {
	segments [][]byte
	buffer   []byte
}

// Split returns the segments of p. They and the slice may be modified, and are borrowed until the next call.
func (s *Splitter) Split(p Packet) [][]byte {
	count := p.Count()
	s.buffer = slices.Grow(s.buffer[:0], count.Bytes)
	return s.split(p, count.Packets)
}

// First is like Split, but returns only the first segment.
func (s *Splitter) First(p Packet) [][]byte { return s.split(p, 1) }

func (s *Splitter) split(p Packet, n int) [][]byte {
	s.segments = s.segments[:0]
	s.buffer = s.buffer[:0]
	for i := range n {
		start := len(s.buffer)
		s.buffer = p.AppendSegment(s.buffer, i)
		s.segments = append(s.segments, slices.Clip(s.buffer[start:]))
	}
	return s.segments
}
