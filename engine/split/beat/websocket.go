package beat

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"sheaf/internal/base/wsframe"
	"sheaf/parsers"
)

// These are the opcodes that a gateway writes (RFC 6455 section 5.2).
const (
	opBinary = 2
	opPing   = 9
	opPong   = 10
)

const maxControlFrame = 2 + wsframe.KeySize + 125

// gatewayToken is the payload of pings that a gateway may have inserted, and that are known to carry no data.
const gatewayToken = "sheaf"

// webSocket is WebSocket over HTTP/1.1. Either host may ping.
var webSocket = &dialect{
	client:     []string{"GET "},
	server:     []string{"HTTP/1.1 101"},
	layers:     [Layers]bool{outer: true},
	newScanner: func() scanner { return new(webSocketScanner) },
	isBarrier:  true,
}

// A frameHeader describes a WebSocket frame.
type frameHeader struct {
	length int64  // length is that of the payload.
	key    uint32 // key masks the payload. It is 0 without a mask.
	first  byte   // first has the flags and the opcode.
}

// hasOneByte reports whether the payload is a single byte, or what permessage-deflate makes of one.
func (h frameHeader) hasOneByte() bool {
	const deflatedLen = 3
	return h.length == 1 || (h.first&wsframe.MaskReserved != 0 && h.length == deflatedLen)
}

// A webSocketScanner reads the HTTP upgrade, and then whole pings and pongs and the headers of data frames.
type webSocketScanner struct {
	isUpgraded   bool
	hasExtension bool
	lines        lineReader
	head         head
}

func (s *webSocketScanner) scan(b []byte) (int, part) {
	if !s.isUpgraded {
		return s.scanUpgrade(b)
	}

	n, isFull := s.head.fill(b, 2)
	if !isFull {
		return n, part{}
	}

	// A control frame is collected whole. Of a data frame, only the header is.
	first := s.head[0]
	length := int(s.head[1] & wsframe.MaskLength)
	isControl := (first == wsframe.FlagFin|opPing || first == wsframe.FlagFin|opPong) && length < wsframe.Length16
	if !isControl && first&wsframe.MaskOpcode > opBinary { // This includes a close.
		return n, part{kind: last}
	}
	size := wsframe.Size(s.head[1])
	if isControl {
		size += length
	}
	more, isFull := s.head.fill(b[n:], size)
	n += more
	if !isFull {
		return n, part{}
	}

	h := s.head.take()
	header, _, _ := wsframe.ParseHeader(h) // The head is complete.
	frame := frameHeader{length: int64(header.Length), key: header.Key, first: header.First}
	switch {
	case frame.length < 0:
		return n, part{kind: last}
	case !isControl:
		return n, part{kind: envelope, frame: frame}
	}
	payload := h[len(h)-length:]
	parsers.MaskInPlace(payload, frame.key, 0)
	if first&wsframe.MaskOpcode == opPong {
		return n, part{kind: answer, token: string(payload)}
	}
	return n, part{kind: beat, token: string(payload)}
}

func (s *webSocketScanner) scanUpgrade(b []byte) (int, part) {
	n, line, isComplete := s.lines.read(b)
	if !isComplete {
		return n, part{}
	}
	if len(line) > 0 {
		name, value, _ := bytes.Cut(line, []byte(":"))
		s.hasExtension = s.hasExtension || isOneOf(name, "Sec-WebSocket-Extensions")
		if !isOneOf(name, "Sec-WebSocket-Protocol") {
			return n, part{}
		}
		return n, part{announcesBeats: mentions(value, beatingSubprotocols), ignoresPongs: mentions(value, steadySubprotocols)}
	}

	s.isUpgraded = true
	s.lines = lineReader{}
	return n, part{kind: message, hasExtension: s.hasExtension}
}

// These words name the subprotocols that have heartbeats, and those whose hosts send keepalives regardless of pongs.
var beatingSubprotocols, steadySubprotocols = []string{"stomp", "amqp"}, []string{"graphql", "mqtt"}

// mentions reports whether a list of subprotocols, such as v12.stomp or AMQPWSB10, contains one of the lower-case words.
func mentions(subprotocols []byte, words []string) bool {
	lower := bytes.ToLower(subprotocols)
	return slices.ContainsFunc(words, func(word string) bool { return bytes.Contains(lower, []byte(word)) })
}

// appendFrame appends a frame with a payload of at most 125 bytes. A client's frames are masked.
func appendFrame(dst []byte, opcode byte, payload string, isClient bool) []byte {
	if !isClient {
		dst = append(dst, wsframe.FlagFin|opcode, byte(len(payload)))
		return append(dst, payload...)
	}

	key := rand.Uint32()
	dst = append(dst, wsframe.FlagFin|opcode, wsframe.FlagMasked|byte(len(payload)))
	dst = binary.BigEndian.AppendUint32(dst, key)
	return parsers.Mask(dst, []byte(payload), key, 0)
}
