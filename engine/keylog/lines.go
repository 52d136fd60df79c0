package keylog

import (
	"bytes"
	"fmt"
)

// maxLine limits the length of a line in bytes, without its terminator. A line
// with a secret needs at most 193. The rest is for Encrypted Client Hello
// configurations and future labels.
const maxLine = 4096

// lines splits text that arrives in arbitrary pieces into lines. A line ends
// with CR, LF or both (RFC 9850 section 2), or with a zero byte, where a hole
// in the file begins.
type lines struct {
	rest    []byte // rest is an owned copy of the incomplete line. It is zeroed when the line ends.
	tooLong bool   // The incomplete line exceeds maxLine and is being discarded.

	origin  int64 // Lines are counted from this offset, because earlier text was erased or skipped.
	ended   int64 // This many lines have ended since origin.
	afterCR bool  // The last line ended with CR, so an LF may belong to it.
}

// position names the current line.
func (l *lines) position() string {
	if l.origin > 0 {
		return fmt.Sprintf("line %d after byte %d", l.ended+1, l.origin)
	}
	return fmt.Sprintf("line %d", l.ended+1)
}

// countFrom restarts the line numbers at an offset.
func (l *lines) countFrom(offset int64) {
	l.origin = offset
	l.ended = 0
	l.afterCR = false
}

// add calls line for each line that p completes. If a line is too long, ok is
// false and b is empty. Both p and b are borrowed for the call.
func (l *lines) add(p []byte, line func(b []byte, ok bool)) {
	for {
		i := bytes.IndexFunc(p, isEnd)
		if i < 0 {
			break
		}
		switch {
		case l.tooLong || len(l.rest)+i > maxLine:
			line(nil, false)
		case len(l.rest) > 0:
			line(l.join(p[:i]), true)
		default:
			line(p[:i], true)
		}
		if crlf := l.afterCR && p[i] == '\n' && i+len(l.rest) == 0 && !l.tooLong; p[i] != 0 && !crlf {
			l.ended++
		}
		l.afterCR = p[i] == '\r'
		l.reset()
		p = p[i+1:]
	}
	if l.tooLong || len(l.rest)+len(p) > maxLine {
		l.reset()
		l.tooLong = true
		return
	}
	l.join(p)
}

// end calls line for a final line that has no terminator.
func (l *lines) end(line func(b []byte, ok bool)) {
	if l.tooLong || len(l.rest) > 0 {
		line(l.rest, !l.tooLong)
	}
	l.reset()
}

// join appends p to the incomplete line and returns the result.
func (l *lines) join(p []byte) []byte {
	if len(p) > 0 && l.rest == nil {
		l.rest = make([]byte, 0, maxLine) // Growing the buffer would leave a copy that is never zeroed.
	}
	l.rest = append(l.rest, p...)
	return l.rest
}

// reset zeroes and discards the incomplete line.
func (l *lines) reset() {
	clear(l.rest)
	l.rest = l.rest[:0]
	l.tooLong = false
}

func isEnd(r rune) bool { return r == '\n' || r == '\r' || r == 0 }
