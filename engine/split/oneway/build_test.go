package oneway

import (
	"encoding/binary"
	"strings"

	"sheaf/internal/base/wsframe"
	"sheaf/parsers"
)

func sized(lengthSize int, text string) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(len(text)))[8-lengthSize:]) + text
}

func amqpFrame(frameType, channel byte, payload string) string {
	return string([]byte{frameType, 0, channel}) + sized(4, payload) + "\xce"
}

func method(channel byte, id uint32, arguments string) string {
	return amqpFrame(frameMethod, channel, string(binary.BigEndian.AppendUint32(nil, id))+arguments)
}

// contentHeader has a content type, and a string for each further flag.
func contentHeader(channel byte, flags uint16) string {
	fields := string(binary.BigEndian.AppendUint16(nil, 0x8000|flags)) + sized(1, "text/plain")
	for ; flags != 0; flags &= flags - 1 {
		fields += sized(1, "x")
	}
	return amqpFrame(frameHeader, channel, "\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02"+fields)
}

func body(channel byte) string { return amqpFrame(frameBody, channel, "hi") }

func publishMethod(channel, bits byte) string {
	return method(channel, basicPublish, "\x00\x00"+sized(1, "amq.topic")+sized(1, "logs")+string([]byte{bits}))
}

func publish(channel byte, flags uint16) string {
	return publishMethod(channel, 0) + contentHeader(channel, flags) + body(channel)
}

func deliver(channel byte, flags uint16) string {
	arguments := sized(1, "tag") + "\x00\x00\x00\x00\x00\x00\x00\x01\x00" + sized(1, "") + sized(1, "q")
	return method(channel, basicDeliver, arguments) + contentHeader(channel, flags) + body(channel)
}

func consume(channel, bits byte) string {
	return method(channel, basicConsume, "\x00\x00"+sized(1, "q")+sized(1, "tag")+string([]byte{bits})+sized(4, ""))
}

func frame10(content string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(8+len(content)))) + "\x02\x00\x00\x00" + content
}

func described(descriptor byte, fields ...string) string {
	return string([]byte{0, codeSmallUlong, descriptor, codeList8}) + sized(1, string([]byte{byte(len(fields))})+strings.Join(fields, ""))
}

// transfer has the given fields from settled on.
func transfer(sections string, fields ...string) string {
	return frame10(described(descriptorTransfer, append([]string{"\x43", "\x52\x07", "\xa0\x01t", "\x43"}, fields...)...) + sections)
}

const (
	null, yes, no = "\x40", "\x41", "\x42"
	data          = "\x00\x53\x75\xa0\x02hi"
	annotations   = "\x00\x53\x72\xd1\x00\x00\x00\x09\x00\x00\x00\x02\xa3\x01k\x54\x01"
)

func sections(replyTo, correlationID string) string {
	id := "\x98" + strings.Repeat("u", 16)
	return described(descriptorHeader, yes) + annotations +
		described(descriptorProperties, id, null, "\xa1\x04logs", null, replyTo, correlationID, "\xa3\x01t") + data
}

func mqttPacket(first byte, content string) string {
	return string(binary.AppendUvarint([]byte{first}, uint64(len(content)))) + content
}

func mqttConnect(version byte) string {
	return mqttPacket(0x10, sized(2, "MQTT")+string([]byte{version})+"\x02\x00\x3c\x00"+sized(2, "id"))
}

func publish5(properties string) string {
	return mqttPacket(0x30, sized(2, "t")+string(binary.AppendUvarint(nil, uint64(len(properties))))+properties+"hi")
}

const (
	upgrade  = "GET /ws HTTP/1.1\r\nUpgrade: websocket\r\n\r\n"
	upgraded = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n"
)

// wsFrame returns a frame as the side would send it.
func wsFrame(first byte, payload string, from side) string {
	var b []byte
	switch {
	case len(payload) < wsframe.Length16:
		b = []byte{first, byte(len(payload))}
	case len(payload) < 1<<16:
		b = binary.BigEndian.AppendUint16([]byte{first, wsframe.Length16}, uint16(len(payload)))
	default:
		b = binary.BigEndian.AppendUint64([]byte{first, wsframe.Length64}, uint64(len(payload)))
	}
	if from == server {
		return string(b) + payload
	}
	const key = 0x5a01c377
	b[1] |= wsframe.FlagMasked
	return string(parsers.Mask(binary.BigEndian.AppendUint32(b, key), []byte(payload), key, 0))
}
