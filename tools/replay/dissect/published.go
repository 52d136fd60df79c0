//go:build !slim

package dissect

import (
	"slices"
	"strings"
)

// publishing lists the types of message that carry an application's data, by protocol. It leaves out every type that
// can also carry a login, such as a frame of WebSocket, a general command of Redis and a response of Kafka.
var publishing = map[string][]string{
	"mqtt":    {"PUBLISH"},
	"mqtt-ws": {"PUBLISH"},
	"mqttsn":  {"PUBLISH"},
	"amqp":    {"basic.publish", "basic.deliver", "basic.return", "basic.get-ok", "content-header", "content-body"},
	"amqp10":  {"transfer"},
	"nats":    {"PUB", "HPUB", "MSG", "HMSG"},
	"redis":   {"PUBLISH", "SPUBLISH", "XADD", "message", "pmessage", "smessage", "Stream"},
	"stomp":   {"SEND", "MESSAGE"},
	"coap":    {"POST", "PUT", "FETCH", "PATCH", "iPATCH", "2.05 Content", "2.05 Notification"},
	"zmtp":    {"MESSAGE"},
	"kafka":   {"Produce"},
}

// loginTopics has the prefixes of the topics on which brokers themselves take credentials: the claims-based security
// of AMQP 1.0, the control topics of mosquitto, and the authentication callout of NATS.
var loginTopics = []string{"$cbs", "$CONTROL/", "$SYS.REQ.USER.AUTH"}

// IsPublishing reports whether a type of message carries an application's data. protocol and kind are names in a
// parsers.Registry.
func IsPublishing(protocol, kind string) bool { return slices.Contains(publishing[protocol], kind) }

// MayBeLoginTopic reports whether the messages on a topic may carry credentials for a broker.
func MayBeLoginTopic(protocol, topic string) bool {
	// The scanner numbers the links whose address it has not seen, and a client renews its token on an old link.
	// RabbitMQ takes that token on the link for management.
	if protocol == "amqp10" && (topic == "" || topic[0] == '#' || topic == "/management") {
		return true
	}
	return slices.ContainsFunc(loginTopics, func(prefix string) bool { return strings.HasPrefix(topic, prefix) })
}
