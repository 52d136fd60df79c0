package beat

import (
	"bytes"
	"strconv"
)

// stomp is STOMP 1.0 to 1.2. Its heartbeat is the end of a line between frames.
var stomp = &dialect{
	client:     []string{"CONNECT\n", "CONNECT\r\n", "STOMP\n", "STOMP\r\n"},
	server:     []string{"CONNECTED"},
	layers:     [Layers]bool{outer: true, inner: true},
	newScanner: func() scanner { return new(stompScanner) },
	beat:       "\n",
}

// A stompState names the part of a frame that comes next. A restart saves its number.
type stompState uint8

const (
	stompCommand stompState = iota
	stompHeaders
	stompFurtherHeaders // These follow the first content-length, which is the one that counts.
	stompBody           // The body ends at the first NUL.
	stompEnd            // The body had a length, so the NUL comes at once.
)

// A stompScanner reads the frames of STOMP.
type stompScanner struct {
	state  stompState
	lines  lineReader
	length int64 // length is the frame's content-length.
}

func (s *stompScanner) scan(b []byte) (int, part) {
	switch s.state {
	case stompEnd:
		s.state = stompCommand
		return 1, closeUnit(message, b[0], 0)
	case stompBody:
		end := bytes.IndexByte(b, 0)
		if end < 0 {
			return len(b), part{}
		}
		s.state = stompCommand
		return end + 1, part{kind: message}
	}

	n, line, isComplete := s.lines.read(b)
	switch {
	case !isComplete:
		return n, part{}
	case s.state == stompCommand:
		return n, s.command(line)
	}
	return n, s.header(line)
}

func (s *stompScanner) command(line []byte) part {
	switch string(line) {
	case "":
		return part{kind: beat}
	case "CONNECT", "STOMP", "CONNECTED", "SEND", "MESSAGE", "RECEIPT", "ERROR",
		"SUBSCRIBE", "UNSUBSCRIBE", "ACK", "NACK", "BEGIN", "COMMIT", "ABORT":
		s.state = stompHeaders
		return part{}
	}
	return part{kind: last} // This includes DISCONNECT.
}

func (s *stompScanner) header(line []byte) part {
	value, isLength := bytes.CutPrefix(line, []byte("content-length:"))
	switch {
	case len(line) == 0 && s.state == stompHeaders:
		s.state = stompBody
	case len(line) == 0:
		s.state = stompEnd
		return part{skip: s.length}
	case isLength && s.state == stompHeaders:
		length, err := strconv.ParseUint(string(value), 10, 32)
		if err != nil {
			return part{kind: last}
		}
		s.length = int64(length)
		s.state = stompFurtherHeaders
	case bytes.HasPrefix(line, []byte("heart-beat:")):
		return part{announcesBeats: string(line) != "heart-beat:0,0"}
	}
	return part{}
}
