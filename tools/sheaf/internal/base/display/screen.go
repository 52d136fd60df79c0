package display

import (
	"fmt"
	"io"
	"strings"

	"golang.org/x/term"
)

// A Screen shows output that changes. It redraws a terminal in place and appends to anything else.
type Screen struct {
	w     io.Writer
	fd    int // fd is the terminal's file descriptor, or -1.
	drawn bool
}

// NewScreen returns a Screen that writes to w.
func NewScreen(w io.Writer) *Screen {
	s := &Screen{w: Raw(w), fd: -1}
	if f, ok := s.w.(interface{ Fd() uintptr }); ok && term.IsTerminal(int(f.Fd())) {
		s.fd = int(f.Fd())
	}
	return s
}

// Redraw replaces the previously drawn text.
func (s *Screen) Redraw(text string) error {
	text = escape(text, layout)
	if s.fd < 0 {
		if s.drawn {
			text = "\n" + text
		}
		s.drawn = true
		_, err := io.WriteString(s.w, text)
		return err
	}
	width, height, err := term.GetSize(s.fd)
	if err == nil {
		text = clip(text, width, height)
	}
	const (
		home       = "\x1b[H"
		eraseLine  = "\x1b[K"
		eraseBelow = "\x1b[J"
	)
	_, err = io.WriteString(s.w, home+strings.ReplaceAll(text, "\n", eraseLine+"\n")+eraseBelow)
	return err
}

// clip truncates text to fit a screen of the given size.
func clip(text string, width, height int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if width <= 0 || height <= 1 {
		return text
	}
	if more := len(lines) - (height - 1); more > 0 {
		lines = append(lines[:height-2], fmt.Sprintf("(%s more; enlarge the window or omit --watch)",
			Count(uint64(more+1), "line")))
	}
	for i, line := range lines {
		if columns(line) > width {
			lines[i] = prefix(line, width-1) + "…"
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

// Write writes ordinary output, which is never drawn over.
func (s *Screen) Write(p []byte) (int, error) { return NewWriter(s.w).Write(p) }

// IsTerminal reports whether the output is a terminal.
func (s *Screen) IsTerminal() bool { return s.fd >= 0 }

// SetLine replaces the current line of a terminal. Any other output gets a new line.
func (s *Screen) SetLine(line string) {
	if !s.IsTerminal() {
		fmt.Fprintln(s, line)
		return
	}
	const (
		noWrap = "\x1b[?7l"
		wrap   = "\x1b[?7h"
	)
	s.ClearLine()
	fmt.Fprint(s.w, noWrap, Escape(line), wrap)
}

// ClearLine erases the current line of a terminal.
func (s *Screen) ClearLine() {
	if s.IsTerminal() {
		fmt.Fprint(s.w, "\r\x1b[K")
	}
}
