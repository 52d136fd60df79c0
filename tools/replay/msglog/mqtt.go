package msglog

import (
	"encoding/binary"
	"math"
	"time"
)

// These functions encode MQTT 3.1.1 packets (sections 3.1 to 3.4, 3.12 and 3.13), because the gateway's
// binary must not link a client library. The tests decode them with one.

func appendConnect(dst []byte, client string, keepalive time.Duration) []byte {
	const head = "\x00\x04MQTT\x04\x02" // The session is clean.
	dst = append(appendFixedHeader(dst, 0x10, len(head)+2+2+len(client)), head...)
	dst = binary.BigEndian.AppendUint16(dst, uint16(min(keepalive/time.Second, math.MaxUint16)))
	return appendString(dst, client)
}

func appendPingreq(dst []byte) []byte { return append(dst, 0xc0, 0) }

func appendPingresp(dst []byte) []byte { return append(dst, 0xd0, 0) }

func appendConnack(dst []byte) []byte { return append(dst, 0x20, 2, 0, 0) }

func appendPublish(dst []byte, m Message, packetID uint16) []byte {
	qos := min(m.QoS, 1)
	dst = appendFixedHeader(dst, 0x30|qos<<1, 2+len(m.Topic)+2*int(qos)+len(m.Payload))
	dst = appendString(dst, m.Topic)
	if qos > 0 {
		dst = binary.BigEndian.AppendUint16(dst, packetID)
	}
	return append(dst, m.Payload...)
}

func appendPuback(dst []byte, packetID uint16) []byte {
	return binary.BigEndian.AppendUint16(append(dst, 0x40, 2), packetID)
}

func appendFixedHeader(dst []byte, first byte, length int) []byte {
	return binary.AppendUvarint(append(dst, first), uint64(length))
}

func appendString(dst []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(s))), s...)
}
