//go:build !slim

package dissect

import (
	"bytes"
	"encoding/binary"

	"github.com/google/gopacket"

	"sheaf/parsers/amqp"
	"sheaf/parsers/amqp10"
	"sheaf/parsers/coap"
	"sheaf/parsers/kafka"
	"sheaf/parsers/mqtt"
	"sheaf/parsers/mqttsn"
	"sheaf/parsers/nats"
	"sheaf/parsers/resp"
	"sheaf/parsers/stomp"
	"sheaf/parsers/tls"
	"sheaf/parsers/websocket"
	"sheaf/parsers/zmtp"
)

// A protocol describes the gopacket layer of one pub-sub protocol.
type protocol struct {
	layer    gopacket.LayerType
	decoders []decoder // decoders has one entry for each way in which a message can be read.
	inner    string    // inner names the protocol in the bodies, if there is one.
}

// A decoder decodes the first message of data with a gopacket layer. The message is invalid after an error.
type decoder func(data []byte) (message, error)

// A message is a decoded layer, without its Name and Data.
type message struct {
	Layer
	length       int
	body         extent
	unmasked     []byte // unmasked replaces the body, if it is not nil.
	carriesInner bool   // carriesInner is set if the body begins with a message of the inner protocol.
}

// An extent is a range of a message's bytes.
type extent struct{ from, to int }

func newMessage(kind string, length int) message {
	return message{Summary: kind, length: length}
}

func (m *message) setBody(offset, length int) { m.body = extent{offset, offset + length} }

// protocols is indexed by the names in the registry of package builtin. No field with a password is described.
var protocols = map[string]protocol{
	"mqtt":      {layer: mqtt.LayerTypeMQTT, decoders: []decoder{mqttOf(0), mqttOf(5)}},
	"amqp":      {layer: amqp.LayerTypeAMQP, decoders: []decoder{decodeAMQP}},
	"amqp10":    {layer: amqp10.LayerTypeAMQP10, decoders: []decoder{decodeAMQP10}},
	"nats":      {layer: nats.LayerTypeNATS, decoders: []decoder{decodeNATS}},
	"redis":     {layer: resp.LayerTypeRESP, decoders: []decoder{decodeRESP}},
	"stomp":     {layer: stomp.LayerTypeSTOMP, decoders: []decoder{decodeSTOMP}},
	"coap":      {layer: coap.LayerTypeCoAP, decoders: []decoder{decodeCoAP}},
	"zmtp":      {layer: zmtp.LayerTypeZMTP, decoders: []decoder{zmtpOf(false), zmtpOf(true)}},
	"kafka":     {layer: kafka.LayerTypeKafka, decoders: []decoder{kafkaOf(false), kafkaOf(true)}},
	"mqttsn":    {layer: mqttsn.LayerTypeMQTTSN, decoders: []decoder{decodeMQTTSN}},
	"mqtt-ws":   {layer: websocket.LayerTypeWebSocket, decoders: []decoder{decodeWebSocket}, inner: "mqtt"},
	"websocket": {layer: websocket.LayerTypeWebSocket, decoders: []decoder{decodeWebSocket}},
	"tls":       {layer: tls.LayerTypeTLS, decoders: []decoder{decodeTLS}},
}

var noFeedback = gopacket.NilDecodeFeedback

// mqttOf returns the decoder for a protocol level, or for an unknown one if that is 0.
func mqttOf(level uint8) decoder {
	return func(data []byte) (message, error) {
		l := mqtt.Layer{Connection: level}
		err := l.DecodeFromBytes(data, noFeedback)
		m := newMessage(l.Name.String(), l.Length)
		if l.Name == mqtt.PUBLISH {
			m.addNumber("QoS", l.QoS())
		}
		for _, f := range l.Fields {
			switch f.Kind {
			case mqtt.FieldTopic:
				m.Topic = f.Bytes(data)
			case mqtt.FieldPacketID:
				m.addNumber("packet identifier", binary.BigEndian.Uint16(f.Bytes(data)))
			case mqtt.FieldClientID:
				m.addText("client", f.Bytes(data))
			case mqtt.FieldFilter:
				m.addText("filter", f.Bytes(data))
			case mqtt.FieldPayload:
				m.setBody(f.Off, f.Len)
			}
		}
		return m, err
	}
}

func decodeAMQP(data []byte) (message, error) {
	var l amqp.Layer
	err := l.DecodeFromBytes(data, noFeedback)
	m := newMessage(l.Name.String(), l.Length)
	m.addNumber("channel", l.Channel)
	for _, f := range l.Fields {
		switch f.Name {
		case "exchange", "routing-key", "queue", "consumer-tag":
			m.addText(f.Name, f.Bytes(data))
		case "body":
			m.setBody(f.Off, f.Len)
		}
	}
	return m, err
}

func decodeAMQP10(data []byte) (message, error) {
	var l amqp10.Layer
	err := l.DecodeFromBytes(data, noFeedback)
	m := newMessage(l.Name.String(), l.Length)
	m.addNumber("channel", l.Channel)
	m.addText("address", l.Address.Bytes(data))
	if f, ok := l.Field("payload"); ok {
		m.setBody(f.Off, f.Len)
	}
	return m, err
}

func decodeNATS(data []byte) (message, error) {
	var l nats.Layer
	err := l.DecodeFromBytes(data, noFeedback)
	m := newMessage(l.Name.String(), l.Length)
	for _, f := range l.Fields {
		switch f.Kind {
		case nats.FieldSubject:
			if l.Name == nats.SUB {
				m.addText("filter", f.Bytes(data))
			} else {
				m.Topic = f.Bytes(data)
			}
		case nats.FieldSID:
			m.addText("subscription", f.Bytes(data))
		case nats.FieldReply:
			m.addText("reply to", f.Bytes(data))
		case nats.FieldPayload:
			m.setBody(f.Off, f.Len)
		}
	}
	return m, err
}

func decodeRESP(data []byte) (message, error) {
	var l resp.Layer
	err := l.DecodeFromBytes(data, noFeedback)
	m := newMessage(l.Name.String(), l.Length)
	if f, ok := l.Field(resp.FieldEvent); ok {
		m.Topic = f.Bytes(data)
	}
	if f, ok := l.Field(resp.FieldPayload); ok {
		m.setBody(f.Off, f.Len)
	}
	return m, err
}

func decodeSTOMP(data []byte) (message, error) {
	var l stomp.Layer
	err := l.DecodeFromBytes(data, noFeedback)
	m := newMessage(l.Name.String(), l.Length)
	if f, ok := l.Header(data, "destination"); ok {
		m.Topic = f.Bytes(data)
	}
	body := l.Body()
	m.setBody(body.Off, body.Len)
	return m, err
}

func decodeCoAP(data []byte) (message, error) {
	const uriPath = 11 // RFC 7252 section 5.10
	var l coap.Layer
	err := l.DecodeFromBytes(data, noFeedback)
	m := newMessage(l.Name.String(), len(data))
	m.addNumber("message ID", l.ID)
	var path [][]byte
	for _, o := range l.Options {
		if o.Number == uriPath {
			path = append(path, o.Bytes(data))
		}
	}
	m.Topic = bytes.Join(path, []byte("/"))
	m.setBody(l.Body, len(l.Payload))
	return m, err
}

// zmtpOf returns the decoder for the messages of a subscriber, or of any other socket.
func zmtpOf(subscriber bool) decoder {
	return func(data []byte) (message, error) {
		l := zmtp.Layer{Subscriber: subscriber}
		err := l.DecodeFromBytes(data, noFeedback)
		m := newMessage(l.Name.String(), l.Length)
		if l.Name != zmtp.Message || len(l.Frames) == 0 {
			return m, err
		}
		body := l.Frames[0]
		if len(l.Frames) > 1 {
			m.Topic = body.Bytes(data)
			body = l.Frames[1]
		}
		m.setBody(body.Off, l.Length-body.Off)
		return m, err
	}
}

// kafkaOf returns the decoder for the messages of a broker, or of an unknown sender.
func kafkaOf(fromBroker bool) decoder {
	return func(data []byte) (message, error) {
		l := kafka.Layer{FromBroker: fromBroker}
		err := l.DecodeFromBytes(data, noFeedback)
		m := newMessage(l.Name.String(), l.Length)
		m.Topic = l.Topic.Bytes(data)
		m.addNumber("correlation ID", l.Correlation)
		m.addText("client", l.Client.Bytes(data))
		if l.Name == kafka.Produce || l.Name == kafka.Response {
			m.setBody(l.Body, l.Length-l.Body)
		}
		return m, err
	}
}

func decodeMQTTSN(data []byte) (message, error) {
	var l mqttsn.Layer
	err := l.DecodeFromBytes(data, noFeedback)
	m := newMessage(l.Name.String(), len(data))
	m.addText("name", []byte(l.Text))
	if l.Name == mqttsn.PUBLISH {
		m.addNumber("topic ID", l.Topic)
		m.addNumber("QoS", l.QoS())
		m.addNumber("message ID", l.ID)
	}
	m.setBody(l.Body, len(l.Payload))
	return m, err
}

func decodeWebSocket(data []byte) (message, error) {
	var l websocket.Layer
	if err := l.DecodeFromBytes(data, noFeedback); err != nil {
		return message{}, err
	}
	m := newMessage(l.Name.String(), l.Length)
	m.setBody(l.Body, l.Length-l.Body)
	m.unmasked = l.AppendPayload(nil, data)
	m.carriesInner = l.Name == websocket.Binary && !l.Compressed
	return m, nil
}

// decodeTLS decodes a record. Its content is no message's body, because it is a handshake or is encrypted.
func decodeTLS(data []byte) (message, error) {
	var l tls.Layer
	err := l.DecodeFromBytes(data, noFeedback)
	return newMessage(l.Name.String(), l.Length), err
}
