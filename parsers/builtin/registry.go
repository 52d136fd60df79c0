// Package builtin lists the protocols that come with sheaf. To add one, create a package next to parsers/mqtt and
// add a line here. Every call of Registry returns a new table, in which the caller may bind ports.
//
// The order of the list sets the protocols' numbers and the order of probing on unknown ports.
package builtin

import (
	"sheaf/parsers"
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

// Registry returns a new table of all protocols.
func Registry() *parsers.Registry {
	return parsers.NewRegistry(
		mqtt.Protocol(),
		amqp.Protocol(),
		amqp10.Protocol(),
		nats.Protocol(),
		resp.Protocol(),
		stomp.Protocol(),
		coap.Protocol(),
		zmtp.Protocol(),
		kafka.Protocol(),
		mqttsn.Protocol(),
		// These are the usual ports of Mosquitto, EMQX and RabbitMQ. Ports 80 and 8080 also carry bulk traffic, so
		// there MQTT is recognised by content only.
		websocket.Over(mqtt.Protocol(), 9001, 8083, 15675),
		websocket.Protocol(),
		tls.Protocol(),
	)
}
