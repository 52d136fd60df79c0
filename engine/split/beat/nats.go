package beat

import (
	"bytes"
	"slices"
	"strconv"
)

const natsPing, natsAnswer = "PING\r\n", "PONG\r\n"

// nats is the client protocol of NATS. Both hosts ping, and a client also flushes with a ping. Inside WebSocket, a PONG
// that shares its frame could not be removed, and would complete the client's next flush.
var nats = &dialect{
	client:     []string{"CONNECT {"},
	server:     []string{"INFO {"},
	layers:     [Layers]bool{outer: true},
	newScanner: func() scanner { return new(natsScanner) },
	beat:       natsPing,
	answer:     natsAnswer,
	isBarrier:  true,
}

// A natsScanner reads the operations of a NATS client or its server. It gives up at any other, such as a leaf node's.
type natsScanner struct {
	lines     lineReader
	isClosing bool // isClosing is set if the LF after a payload comes next.
}

func (s *natsScanner) scan(b []byte) (int, part) {
	const separators = " \t"
	if s.isClosing {
		s.isClosing = false
		return 1, closeUnit(message, b[0], '\n')
	}

	n, line, isComplete := s.lines.read(b)
	if !isComplete {
		return n, part{}
	}

	verb := line
	if end := bytes.IndexAny(line, separators); end >= 0 {
		verb = line[:end]
	}
	switch {
	case isOneOf(line, "PING"):
		return n, part{kind: beat}
	case isOneOf(line, "PONG"):
		return n, part{kind: answer}
	case isOneOf(verb, "SUB", "UNSUB", "CONNECT", "INFO", "+OK", "-ERR"):
		return n, part{kind: message}
	case !isOneOf(verb, "PUB", "HPUB", "MSG", "HMSG"):
		return n, part{kind: last}
	}

	// The last argument is the length of the headers and the payload, which CR and LF follow.
	line = bytes.TrimRight(line, separators)
	length, err := strconv.ParseUint(string(line[bytes.LastIndexAny(line, separators)+1:]), 10, 32)
	if err != nil {
		return n, part{kind: last}
	}
	s.isClosing = true
	return n, part{skip: int64(length) + 1}
}

// isOneOf reports whether a word is in a list, in any case.
func isOneOf(word []byte, list ...string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return len(s) == len(word) && bytes.EqualFold(word, []byte(s)) })
}
