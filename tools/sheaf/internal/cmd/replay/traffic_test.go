//go:build !slim

package replay

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/parsers/parsertest"
	"sheaf/pcap"
	"sheaf/tools/sheaf/internal/clitest"
)

// segment returns a client's TCP packet at an offset in its stream. Its checksum is wrong, as with offloading.
func segment(client int, port uint16, offset int, payload string) []byte {
	const sourcePortAt, seqAt = 20, 24
	p := parsertest.TCPPacket(port, payload)
	binary.BigEndian.PutUint16(p[sourcePortAt:], uint16(40000+client))
	binary.BigEndian.PutUint32(p[seqAt:], uint32(1+offset))
	return p
}

// stream returns a packet for each write of a client.
func stream(client int, port uint16, writes ...string) (packets [][]byte) {
	offset := 0
	for _, w := range writes {
		packets = append(packets, segment(client, port, offset, w))
		offset += len(w)
	}
	return packets
}

// captureOf writes a capture whose packets have a fixed interval.
func packetCapture(t *testing.T, interval time.Duration, packets ...[]byte) string {
	t.Helper()
	var file bytes.Buffer
	w, err := pcap.NewWriter(&file)
	clitest.Must(t, err)
	for i, p := range packets {
		clitest.Must(t, w.Write(time.Unix(1_700_000_000, 0).Add(time.Duration(i)*interval), p))
	}
	return clitest.TempFile(t, "test.pcap", file.Bytes())
}

// sized puts a length of the given width before s.
func sized(width int, s string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))[4-width:]) + s
}

func mqttMessage(first byte, rest string) string {
	return string(binary.AppendUvarint([]byte{first}, uint64(len(rest)))) + rest
}

func mqttPublish(topic, body string) string { return mqttMessage(0x30, sized(2, topic)+body) }

func amqpFrame(kind, payload string) string { return kind + "\x00\x01" + sized(4, payload) + "\xce" }

func amqpPublish(key, body string) string {
	return amqpFrame("\x01", "\x00\x3c\x00\x28\x00\x00"+sized(1, "amq.topic")+sized(1, key)+"\x00") +
		amqpFrame("\x02", "\x00\x3c\x00\x00\x00\x00\x00\x00"+sized(4, body)[:4]+"\x00\x00") + amqpFrame("\x03", body)
}

// amqp10List returns a described list, such as a performative.
func amqp10List(descriptor string, fields ...string) string {
	return "\x00\x53" + descriptor + "\xc0" + sized(1, string(rune(len(fields)))+strings.Join(fields, ""))
}

func amqp10Frame(kind, payload string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(8+len(payload)))) + "\x02" + kind + "\x00\x00" + payload
}

// amqp10Publish attaches a link, and sends one message on it.
func amqp10Publish(address, body string) string {
	target := amqp10List("\x29", "\xa1"+sized(1, address))
	return amqp10Frame("\x00", amqp10List("\x12", "\xa1\x01l", "\x43", "\x42", "\x40", "\x40", "\x40", target)) +
		amqp10Frame("\x00", amqp10List("\x14", "\x43", "\x43", "\xa0\x01t")+"\x00\x53\x77\xa1"+sized(1, body))
}

func redisCommand(words ...string) string {
	s := fmt.Sprintf("*%d\r\n", len(words))
	for _, w := range words {
		s += fmt.Sprintf("$%d\r\n%s\r\n", len(w), w)
	}
	return s
}

func stompSend(destination, body string) string {
	return "SEND\ndestination:" + destination + "\n\n" + body + "\x00"
}

var zmtpGreeting = "\xff\x00\x00\x00\x00\x00\x00\x00\x01\x7f\x03\x01PLAIN" + strings.Repeat("\x00", 47)

func zmtpPublish(topic, body string) string {
	return "\x01" + sized(1, topic) + "\x00" + sized(1, body)
}

func webSocketUpgrade(protocol string) string {
	return "GET / HTTP/1.1\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: " + protocol + "\r\n\r\n"
}

// webSocketFrame returns a client's binary frame of fewer than 126 bytes.
func webSocketFrame(payload string) string {
	frame := []byte{0x82, 0x80 | byte(len(payload)), 1, 2, 3, 4}
	for i := range len(payload) {
		frame = append(frame, payload[i]^frame[2+i%4])
	}
	return string(frame)
}
