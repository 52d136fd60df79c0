package display

import (
	"fmt"
	"io"
	"strings"

	"golang.org/x/term"
)

// A Screen is where a watch is shown: a terminal is drawn over, anything else
// gets one report after the other.
type Screen struct {
	w     io.Writer
	fd    int // of the terminal, or -1
	drawn bool
}

func NewScreen(w io.Writer) *Screen {
	s := &Screen{w: w, fd: -1}
	if f, ok := w.(interface{ Fd() uintptr }); ok && term.IsTerminal(int(f.Fd())) {
		s.fd = int(f.Fd())
	}
	return s
}

// Redraw shows a text in place of the one before.
func (s *Screen) Redraw(text string) error {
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
	const home, eraseLine, eraseBelow = "\x1b[H", "\x1b[K", "\x1b[J"
	_, err = io.WriteString(s.w, home+strings.ReplaceAll(text, "\n", eraseLine+"\n")+eraseBelow)
	return err
}

// clip cuts a text to a screen of so many columns and lines.
func clip(text string, width, height int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if width <= 0 || height <= 1 {
		return text
	}
	if more := len(lines) - (height - 1); more > 0 {
		lines = append(lines[:height-2], fmt.Sprintf("(%s more; a taller window or no --watch shows them)", Count(uint64(more+1), "line")))
	}
	for i, line := range lines {
		if columns(line) > width {
			lines[i] = prefix(line, width-1) + "…"
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

// Write writes ordinary output, which is never drawn over.
func (s *Screen) Write(p []byte) (int, error) { return s.w.Write(p) }

// IsTerminal reports whether the output is a terminal.
func (s *Screen) IsTerminal() bool { return s.fd >= 0 }

// SetLine replaces the current line of a terminal. Any other output gets a new line.
func (s *Screen) SetLine(line string) {
	if !s.IsTerminal() {
		fmt.Fprintln(s.w, line)
		return
	}
	const noWrap, wrap = "\x1b[?7l", "\x1b[?7h"
	s.ClearLine()
	fmt.Fprint(s.w, noWrap, Escape(line), wrap)
}

// ClearLine erases the current line of a terminal.
func (s *Screen) ClearLine() {
	if s.IsTerminal() {
		fmt.Fprint(s.w, "\r\x1b[K")
	}
}
