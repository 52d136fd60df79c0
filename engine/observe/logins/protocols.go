package logins

import (
	"sheaf/parsers"
	"sheaf/parsers/amqp"
	"sheaf/parsers/amqp10"
	"sheaf/parsers/mqtt"
	"sheaf/parsers/nats"
	"sheaf/parsers/stomp"
	"sheaf/parsers/websocket"
)

// protocols holds a registry's numbers. Those of protocols that it lacks are [parsers.Opaque].
type protocols struct {
	mqtt, mqttWebSocket, nats, amqp, amqp10, stomp, webSocket, resp, tls parsers.ProtocolID
}

func protocolsOf(r *parsers.Registry) protocols {
	id := func(name string) parsers.ProtocolID {
		id, _ := r.Lookup(name)
		return id
	}
	return protocols{
		mqtt:          id("mqtt"),
		mqttWebSocket: id("mqtt-ws"),
		nats:          id("nats"),
		amqp:          id("amqp"),
		amqp10:        id("amqp10"),
		stomp:         id("stomp"),
		webSocket:     id("websocket"),
		resp:          id("redis"),
		tls:           id("tls"),
	}
}

func (ids *protocols) isTLS(s *parsers.Span) bool {
	return s.Protocol != parsers.Opaque && s.Protocol == ids.tls
}

// firstFrameName is the number of WebSocket's first frame type if MQTT is inside. MQTT's types come before it.
const firstFrameName = uint8(mqtt.AUTH) + 1

// nameOf returns the type of the MQTT message to which a span belongs, or 0 if it belongs to none.
func (ids *protocols) nameOf(s *parsers.Span) mqtt.Name {
	isMQTT := s.Protocol != parsers.Opaque && (s.Protocol == ids.mqtt || s.Protocol == ids.mqttWebSocket)
	if !isMQTT || s.Name >= firstFrameName {
		return 0
	}
	return mqtt.Name(s.Name)
}

// frameOf returns the type of the WebSocket frame to which a span belongs. It reports false if it belongs to none.
func (ids *protocols) frameOf(s *parsers.Span) (websocket.Name, bool) {
	switch {
	case s.Protocol == parsers.Opaque:
	case s.Protocol == ids.webSocket:
		return websocket.Name(s.Name), true
	case s.Protocol == ids.mqttWebSocket && s.Name >= firstFrameName:
		return websocket.Name(s.Name - firstFrameName), true
	case s.Protocol == ids.mqttWebSocket:
		return websocket.Binary, true
	}
	return 0, false
}

// A role is what a message of another protocol than MQTT says about its connection.
type role uint8

const (
	roleUnknown role = iota
	roleLogin        // The message can be part of a login that fails.
	roleSession      // A server sends such a message only to a client that it has let in.
	roleEnd          // The message is a goodbye or an error.
)

// roleOf returns the role of the message to which a span belongs.
func (ids *protocols) roleOf(s *parsers.Span) role {
	switch s.Protocol {
	case parsers.Opaque:
	case ids.nats:
		name := nats.Name(s.Name)
		return roleFor(name == nats.ERR, name == nats.INFO || name == nats.CONNECT)
	case ids.amqp:
		name := amqp.Name(s.Name)
		isEnd := name == amqp.ConnectionClose || name == amqp.ConnectionCloseOK || name == amqp.ChannelClose
		return roleFor(isEnd, name != amqp.Heartbeat && name <= amqp.ConnectionOpenOK)
	case ids.amqp10:
		name := amqp10.Name(s.Name)
		return roleFor(name == amqp10.Close, name != amqp10.Empty && (name < amqp10.Begin || name > amqp10.Close))
	case ids.stomp:
		name := stomp.Name(s.Name)
		return roleFor(name == stomp.ERROR || name == stomp.DISCONNECT, name <= stomp.CONNECTED)
	case ids.webSocket:
		name := websocket.Name(s.Name)
		return roleFor(name == websocket.Close, name == websocket.Upgrade)
	}
	return roleUnknown
}

func roleFor(isEnd, isLogin bool) role {
	switch {
	case isEnd:
		return roleEnd
	case isLogin:
		return roleLogin
	}
	return roleSession
}
