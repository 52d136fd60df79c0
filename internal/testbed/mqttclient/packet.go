package mqttclient

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
)

// Encode returns the bytes of a packet.
func Encode(p packets.ControlPacket) []byte {
	var b bytes.Buffer
	_ = p.Write(&b) // Writing to a buffer does not fail.
	return b.Bytes()
}

// ConnectPacket returns a CONNECT of MQTT 3.1.1.
func ConnectPacket(id string, cleanSession bool, keepalive time.Duration) []byte {
	p := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	p.ProtocolName = "MQTT"
	p.ProtocolVersion = 4
	p.ClientIdentifier = id
	p.CleanSession = cleanSession
	p.Keepalive = uint16(keepalive.Seconds())
	return Encode(p)
}

// PublishPacket returns a PUBLISH at QoS 1.
func PublishPacket(id uint16, topic string, payload []byte) []byte {
	p := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
	p.Qos = 1
	p.MessageID = id
	p.TopicName = topic
	p.Payload = payload
	return Encode(p)
}

// PubackPacket returns the PUBACK for a packet identifier.
func PubackPacket(id uint16) []byte {
	p := packets.NewControlPacket(packets.Puback).(*packets.PubackPacket)
	p.MessageID = id
	return Encode(p)
}

// Expect reads one packet, and returns an error unless it is a P.
func Expect[P packets.ControlPacket](r io.Reader) error {
	packet, err := packets.ReadPacket(r)
	if _, ok := packet.(P); err == nil && !ok {
		return fmt.Errorf("unexpected %v", packet)
	}
	return err
}
