package forge

import (
	"bytes"
	"encoding/binary"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/parsers"
)

// Reply returns a host's response to a packet of an attack: a TCP reset, an echo reply, or nil.
func Reply(packet []byte) []byte {
	if len(packet) < 40 || packet[0] != 0x45 {
		return nil
	}
	var b []byte
	switch packet[9] {
	case 1:
		b = bytes.Clone(packet)
		clear(b[20:24])
		binary.BigEndian.PutUint16(b[22:], ^codectest.Sum(b[20:]))
	case 6:
		b = codectest.Segment{Flags: parsers.FlagRST}.Packet()
		copy(b[20:], packet[22:24])
		copy(b[22:], packet[20:22])
	default:
		return nil
	}
	copy(b[12:], packet[16:20])
	copy(b[16:], packet[12:16])
	codectest.FixIP(b)
	if b[9] == 6 {
		codectest.FixSum(b)
	}
	return b
}
