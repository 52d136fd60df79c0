package websocket

import (
	"slices"

	"sheaf/internal/base/wsframe"
	"sheaf/parsers"
)

// Bookmark implements parsers.Bookmarker. The position stays exact if the inner message ends with the current frame.
func (s *Scanner) Bookmark() (b parsers.Bookmark) {
	const binaryFrame = wsframe.FlagFin | 2
	var inner parsers.Bookmark
	if s.inner != nil {
		inner = parsers.BookmarkOf(s.inner)
	}
	for payload := range slices.Chunk(inner.Primer, wsframe.Length16-1) {
		b.Primer = append(b.Primer, binaryFrame, byte(len(payload)))
		b.Primer = append(b.Primer, payload...)
	}

	innerSkip := 0
	if s.state == inFrame {
		b.Skip = s.len - s.passed
		if s.inner != nil && !s.name.control() {
			innerSkip = b.Skip
		}
	}
	b.IsLost = (s.state != boundary && s.state != inFrame) || inner.IsLost || inner.Skip != innerSkip
	return b
}
