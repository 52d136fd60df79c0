package display

import (
	"bytes"
	"io"

	"golang.org/x/term"
)

// A Buffer collects output for a terminal or another destination, and remembers its width.
type Buffer struct {
	bytes.Buffer
	width int
}

// NewBuffer returns an empty Buffer for a destination of the given width, which is 0 if it has no limit.
func NewBuffer(width int) *Buffer { return &Buffer{width: width} }

// Width returns the number of columns that w can show. It returns 0 for a pipe, a file, and a terminal of unknown size.
func Width(w io.Writer) int {
	switch w := Raw(w).(type) {
	case *Buffer:
		return w.width
	case *Screen:
		return w.width()
	}
	return NewScreen(w).width()
}

func (s *Screen) width() int {
	if !s.IsTerminal() {
		return 0
	}
	width, _, err := term.GetSize(s.fd)
	if err != nil {
		return 0
	}
	return width
}
