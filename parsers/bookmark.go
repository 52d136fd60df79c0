package parsers

// A Bookmark lets a new [Stream] continue a flow whose bytes are passed to ScanInner. It has no credentials.
type Bookmark struct {
	// Protocol is the name of the flow's protocol, or empty if that has not been recognised.
	Protocol string
	// Primer is owned. It has made-up bytes of the protocol, which teach a new scanner what the old one knew.
	Primer []byte
	// Skip counts the flow's next bytes, which end a message and must not be scanned.
	Skip int
	// IsLost is set if the scanner must then search for the next message.
	IsLost bool
}

// A Bookmarker is a [Scanner] that can describe its position. Any other one resumes as it does after a loss.
type Bookmarker interface {
	// Bookmark leaves the field Protocol empty.
	Bookmark() Bookmark
}

// A primer is a [Framer] that remembers something from earlier messages.
type primer interface {
	// AppendPrimer appends whole messages from which a new Framer learns the same.
	AppendPrimer(dst []byte) []byte
}

// BookmarkOf returns the position of a scanner, without the name of its protocol.
func BookmarkOf(s Scanner) Bookmark {
	if b, ok := s.(Bookmarker); ok {
		return b.Bookmark()
	}
	return Bookmark{IsLost: true}
}

// Bookmark returns the stream's position.
func (st *Stream) Bookmark(reg *Registry) Bookmark {
	if st.scanner == nil {
		return Bookmark{}
	}
	b := BookmarkOf(st.scanner)
	b.Protocol = reg.Name(st.protocol)
	return b
}

// Resume makes a new stream continue at a bookmark. The caller leaves out the bytes that [Bookmark.Skip] counts.
// A protocol that the registry lacks is recognised again.
func (st *Stream) Resume(reg *Registry, b Bookmark) {
	id, _ := reg.Lookup(b.Protocol)
	if id == Opaque {
		return
	}

	st.adopt(reg, id)
	st.scanner.Scan(nil, b.Primer)
	if b.IsLost {
		st.Lost()
	}
}

// Bookmark implements Bookmarker.
func (c *Cutter[F, P]) Bookmark() (b Bookmark) {
	if p, ok := any(P(&c.Framer)).(primer); ok {
		b.Primer = p.AppendPrimer(nil)
	}

	switch m := c.cut; {
	case c.state == boundary:
	case c.state == inRest && m.whole.Len > m.at:
		b.Skip = m.whole.Len - m.at
	case c.state == inHeader && m.whole.Class != ClassUrgent && !m.whole.MayHaveToken: // Logins are urgent.
		b.Primer = append(b.Primer, m.carry...)
	default:
		b.IsLost = true
	}
	return b
}
