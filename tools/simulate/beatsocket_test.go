//go:build linux

package simulate

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"time"
)

// These are the opcodes and flags of a WebSocket frame (RFC 6455 section 5.2).
const (
	opContinuation, opText, opBinary, opClose, opPing, opPong = 0, 1, 2, 8, 9, 10

	flagFin, flagMasked = 0x80, 0x80
	length16            = 126
)

// webSocketUpgrade has the turns of the HTTP upgrade.
var webSocketUpgrade = []string{
	"GET /ws HTTP/1.1\r\nHost: broker\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
		"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n",
	"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
		"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n",
}

// A beatSocket carries a protocol over TCP or TLS, and adds WebSocket's frames if the protocol needs them. It is
// stricter about those than RFC 6455 demands. One goroutine may read while another writes.
type beatSocket struct {
	conn   net.Conn
	role   role
	reader *bufio.Reader // reader has the protocol's bytes.
	// These functions are called by the reading goroutine, if they are set.
	heard   func()
	control func(opcode byte, payload string) error

	opcode     byte   // opcode is that of the data frames, or zero while there are no frames.
	payload    []byte // payload is owned. It has the unread part of a data frame.
	isFragment bool   // isFragment is set while the peer's message is unfinished.
	masks      *rand.Rand
}

func newBeatSocket(conn net.Conn, r role, seed uint64) *beatSocket {
	s := &beatSocket{conn: conn, role: r, masks: rand.New(rand.NewPCG(seed, 0))}
	s.reader = bufio.NewReader(s)
	return s
}

// logIn goes through a client's handshakes.
func (s *beatSocket) logIn(c *beatClient) error {
	p := c.library().protocol
	if p.opcode != 0 {
		if err := s.takeTurns(webSocketUpgrade); err != nil {
			return err
		}
		s.opcode = p.opcode
	}
	return s.takeTurns(p.login(beatLogin{c.Interval, c.timers(), c.Traffic[clientRole].IsConfirmed}))
}

func (s *beatSocket) takeTurns(turns []string) (err error) {
	for i, turn := range turns {
		switch {
		case turn == "":
		case role(i%2) == s.role:
			err = s.write(0, s.frames(turn))
		default:
			_, err = s.readOneOf(turn)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readOneOf reads one of the texts, none of which may begin with another.
func (s *beatSocket) readOneOf(texts ...string) (string, error) {
	var got []byte
	for {
		b, err := s.reader.ReadByte()
		if err != nil {
			return "", err
		}
		got = append(got, b)
		matching := texts[:0]
		for _, text := range texts {
			if len(text) >= len(got) && text[len(got)-1] == b {
				matching = append(matching, text)
			}
		}
		texts = matching
		switch {
		case len(texts) == 0:
			return "", fmt.Errorf("%w: a unit begins with %q", errCorrupted, got)
		case len(texts[0]) == len(got):
			return texts[0], nil
		}
	}
}

// Read returns the protocol's next bytes. It returns those of at most one frame, so the frames are handled in order.
func (s *beatSocket) Read(b []byte) (n int, err error) {
	if s.opcode == 0 {
		n, err = s.conn.Read(b)
	} else {
		for len(s.payload) == 0 && err == nil {
			err = s.readFrame()
		}
		n = copy(b, s.payload)
		s.payload = s.payload[n:]
	}
	if n > 0 && s.heard != nil {
		s.heard()
	}
	return n, err
}

func (s *beatSocket) readFrame() (err error) {
	take := func(n int) []byte {
		b := make([]byte, n)
		if err == nil {
			_, err = io.ReadFull(s.conn, b)
		}
		return b
	}
	head := take(2)
	opcode, isFinal, isMasked := head[0]&^flagFin, head[0]&flagFin != 0, head[1]&flagMasked != 0
	length := int(head[1] &^ flagMasked)
	if length == length16 {
		extended := take(2)
		length = int(extended[0])<<8 | int(extended[1])
	}
	key := make([]byte, 4)
	if isMasked {
		key = take(4)
	}
	payload := masked(take(length), key)

	isData := opcode == s.opcode && !s.isFragment || opcode == opContinuation && s.isFragment
	isControl := opcode >= opClose && opcode <= opPong && isFinal && length < length16
	switch {
	case err != nil:
		return err
	case isMasked != (s.role == serverRole):
	case isData:
		s.payload = payload
		s.isFragment = !isFinal
		return nil
	case isControl && s.control != nil && !s.isFragment: // No host sends a control frame between its fragments.
		return s.control(opcode, string(payload))
	}
	return fmt.Errorf("%w: a WebSocket frame begins with %x", errCorrupted, head)
}

// masked applies a key to b in place.
func masked(b, key []byte) []byte {
	for i := range b {
		b[i] ^= key[i%len(key)]
	}
	return b
}

// frames returns the bytes that carry a unit of the protocol.
func (s *beatSocket) frames(unit string) string {
	if s.opcode == 0 {
		return unit
	}
	return s.frame(flagFin|s.opcode, unit)
}

// halves returns the bytes that carry a message. With inFragments, they are divided between two frames if there are several.
func (s *beatSocket) halves(units []string, inFragments bool) []string {
	message := strings.Join(units, "")
	switch half := len(message) / 2; {
	case inFragments && s.opcode != 0:
		return []string{s.frame(s.opcode, message[:half]), s.frame(flagFin|opContinuation, message[half:])}
	case inFragments && len(units) > 1:
		return []string{units[0], message[len(units[0]):]}
	}
	bytes := s.frames(message)
	return []string{bytes[:len(bytes)/2], bytes[len(bytes)/2:]}
}

// frame returns a WebSocket frame. Calls must not overlap.
func (s *beatSocket) frame(first byte, payload string) string {
	head := []byte{first, byte(len(payload))}
	if len(payload) >= length16 {
		head = append([]byte{first, length16}, twoBytes(len(payload))...)
	}
	if s.role == serverRole {
		return string(head) + payload
	}
	head[1] |= flagMasked
	key := uint32Text(int(s.masks.Uint32()))
	return string(head) + key + string(masked([]byte(payload), []byte(key)))
}

// write writes the parts together, or with a pause between them if that is set.
func (s *beatSocket) write(pause time.Duration, parts ...string) error {
	if pause == 0 {
		parts = []string{strings.Join(parts, "")}
	}
	for i, part := range parts {
		if i > 0 {
			time.Sleep(pause)
		}
		if _, err := io.WriteString(s.conn, part); err != nil {
			return err
		}
	}
	return nil
}

func (s *beatSocket) closeWrite() error { return s.conn.(interface{ CloseWrite() error }).CloseWrite() }
