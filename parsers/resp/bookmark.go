package resp

import (
	"fmt"

	"sheaf/parsers"
)

// Bookmark implements parsers.Bookmarker. A search for the next message could take a command's argument for a reply, and
// the client for a server from then on.
func (s *Scanner) Bookmark() (b parsers.Bookmark) {
	const ping = "$4\r\nPING\r\n"
	switch s.side {
	case client:
		b.Primer = []byte("*1\r\n" + ping)
	case server:
		b.Primer = []byte("+OK\r\n")
	}

	switch w := &s.walker; {
	case s.state == boundary:
	case s.state == lost, w.line:
		b.IsLost = true
	case s.state == inHeader:
		b.Primer = append(b.Primer, s.carry...)
	default:
		b.Skip = w.skip
		if w.left > 0 { // A made-up command lacks as many values as the message does.
			b.Primer = fmt.Appendf(b.Primer, "*%d\r\n%s$0\r\n\r\n%s", w.left+2, ping, w.head[:w.n])
		}
	}
	return b
}
