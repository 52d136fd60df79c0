package stomp

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxHeader limits the size of a frame's command and headers, and so what parseHeader needs.
	maxHeader = 4096
	// maxBody is the largest accepted content-length.
	maxBody = 256 << 20
)

// A header summarises a frame's command and header lines. Offsets are from the frame's first byte.
type header struct {
	name   Name
	lower  bool   // the command is in lower case
	count  int    // the number of header lines
	length int    // the content-length, or -1 if there is none
	body   int    // offset of the body
	topic  extent // the destination

	span *parsers.Span // if not nil, the per-flow fields are marked in this span
}

// size returns the frame's size including its NUL, or 0 if it has no content-length.
func (hdr *header) size() int {
	if hdr.length < 0 {
		return 0
	}
	return hdr.body + hdr.length + 1
}

// parseHeader parses a frame's command and headers into hdr, in which only span may be set. It returns short if it
// needs more bytes; maxHeader bytes or the whole frame are always enough. Further bytes never change the result.
func parseHeader(b []byte, hdr *header) fault {
	name, at, lower, bad := command(b)
	if bad != ok {
		return bad
	}
	hdr.name = name
	hdr.lower = lower
	hdr.length = -1
	hdr.body = at
	b = b[:min(len(b), maxHeader)]
	for {
		from := at
		at = parsers.TokenEnd(b, at, ' ', ':')
		switch {
		case at == len(b):
			return hdr.cut(b)
		case b[at] == ':' && at > from:
		case b[at] == '\r' && at == from && at+1 == len(b): // STOMP 1.2 allows CR LF.
			return hdr.cut(b)
		case b[at] == '\r' && at == from && b[at+1] == '\n':
			hdr.body = at + 2
			return ok
		case b[at] == '\n' && at == from:
			hdr.body = at + 1
			return ok
		default:
			return faultHeader
		}
		v := extent{off: at + 1}
		end := parsers.TokenEnd(b, v.off, 1, '\n')
		switch {
		case end == len(b):
			return hdr.cut(b)
		case b[end] == 0: // A NUL would end the frame inside its headers.
			return faultHeader
		}
		v.len = end - v.off
		next := end + 1
		if v.len > 0 && b[next-2] == '\r' {
			v.len--
		}
		if bad := hdr.headerLine(b, b[from:at], v); bad != ok {
			return bad
		}
		hdr.count++
		at = next
		hdr.body = at
	}
}

// cut returns the result for headers that do not end within b: short, unless they are already invalid or too long.
func (hdr *header) cut(b []byte) fault {
	switch {
	case bytes.IndexByte(b, 0) >= 0:
		return faultHeader
	case len(b) >= maxHeader:
		return faultLong
	}
	return short
}

// command returns the command at the start of b and the length of its line.
func command(b []byte) (name Name, n int, lower bool, bad fault) {
	for _, often := range [...]Name{MESSAGE, SEND, ACK} {
		if n := len(names[often]); n < len(b) && b[n] == '\n' && string(b[:n]) == names[often] {
			return often, n + 1, false, ok
		}
	}
	word := b[:min(len(b), maxCommand)]
	end := bytes.IndexByte(word, '\n')
	if end >= 0 {
		word = b[:end]
		if end > 0 && word[end-1] == '\r' {
			word = word[:end-1]
		}
		name = lookup(word)
		if name != 0 {
			return name, end + 1, false, ok
		}
	}
	if len(word) == 0 {
		if len(b) > 0 {
			return 0, 0, false, faultCommand
		}
		return 0, 0, false, short
	}
	var upper [maxCommand]byte
	lower = word[0] >= 'a' && word[0] <= 'z'
	if lower {
		for i, c := range word {
			if c < 'a' || c > 'z' {
				if c != '\r' || i != len(word)-1 || end >= 0 {
					return 0, 0, false, faultCommand
				}
				c += 'a' - 'A'
			}
			upper[i] = c - ('a' - 'A')
		}
		word = upper[:len(word)]
	}
	if end >= 0 {
		name = lookup(word)
		if name == 0 {
			return 0, 0, false, faultCommand
		}
		return name, end + 1, lower, ok
	}
	for _, whole := range names[1:HeartBeat] {
		if s := whole + "\r"; len(word) < len(s)+1 && string(word) == s[:min(len(word), len(s))] {
			return 0, 0, lower, short
		}
	}
	return 0, 0, false, faultCommand
}

// maxCommand is more than the longest command with its line end.
const maxCommand = 16

func lookup(word []byte) Name {
	for i, s := range names[1:HeartBeat] {
		if string(word) == s {
			return Name(i + 1)
		}
	}
	return 0
}
