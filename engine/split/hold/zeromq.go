package hold

import (
	"encoding/binary"
	"errors"
	"strings"

	"sheaf/parsers"
	"sheaf/parsers/zmtp"
)

const (
	// greetingStart is the first byte of ZeroMQ's greeting.
	greetingStart = 0xff
	// maxZeroMQHandshake is how many bytes are kept to find the socket's type.
	// It has room for the longest login of PLAIN.
	maxZeroMQHandshake = 2 << 10
)

// A socketType reads from the handshake of a ZeroMQ host whether its messages can get a reply (RFC 37, "The Socket-Type
// Property"). The zero value is ready for use.
type socketType struct {
	handshake []byte // handshake is owned, and has what the host has sent.
	isOver    bool
	isOneWay  bool
}

// sent takes the host's next bytes, which are borrowed for the call.
func (s *socketType) sent(b []byte) {
	if s.isOver || len(b) == 0 {
		return
	}
	if len(s.handshake) == 0 && b[0] != greetingStart {
		s.isOver = true
		return
	}
	s.handshake = append(s.handshake, b[:min(len(b), maxZeroMQHandshake-len(s.handshake))]...)
	name, err := parseSocketType(s.handshake)
	if errors.Is(err, parsers.ErrCut) && len(s.handshake) < maxZeroMQHandshake {
		return
	}
	*s = socketType{isOver: true}
	switch name {
	case "PUB", "XPUB", "PUSH", "RADIO", "SCATTER":
		s.isOneWay = true
	}
}

// parseSocketType returns the type in a host's handshake, or "" if it has none.
func parseSocketType(b []byte) (string, error) {
	for {
		unit, n, err := zmtp.Parse(b, false)
		if err != nil || unit.Name == zmtp.Message {
			return "", err
		}
		if unit.Name == zmtp.Ready || unit.Name == zmtp.Initiate {
			command := unit.Frames[0].Bytes(b)
			return property(command[1+int(command[0]):], "Socket-Type"), nil
		}
		b = b[n:]
	}
}

// property returns a value from the metadata of a command, or "". The metadata of CURVE is encrypted.
func property(metadata []byte, name string) string {
	const valueLengthSize = 4
	for len(metadata) > 0 {
		nameEnd := 1 + int(metadata[0])
		if len(metadata) < nameEnd+valueLengthSize {
			return ""
		}
		size := binary.BigEndian.Uint32(metadata[nameEnd:])
		rest := metadata[nameEnd+valueLengthSize:]
		if uint64(size) > uint64(len(rest)) {
			return ""
		}
		if strings.EqualFold(string(metadata[1:nameEnd]), name) {
			return string(rest[:size])
		}
		metadata = rest[size:]
	}
	return ""
}
