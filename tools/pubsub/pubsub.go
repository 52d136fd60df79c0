// Package pubsub drives the client library of each protocol through one interface. The drivers are
// part of the internal test bed.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
package pubsub

import (
	"net/http"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"

	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/pubsub"
)

type (
	// A Driver subscribes and publishes with a protocol's own client library.
	Driver = pubsub.Driver
	// A DialFunc connects, like DialContext of a net.Dialer.
	DialFunc = pubsub.DialFunc
	// A Caller holds a client's settings before it connects.
	Caller = pubsub.Caller
	// A Protocol is a driver, and the port on which its broker listens.
	Protocol = pubsub.Protocol
)

const (
	// Exchange is the AMQP exchange to which the drivers publish.
	Exchange = pubsub.Exchange
	// Stream is the JetStream stream to which they publish.
	Stream = pubsub.Stream
)

// Protocols lists the drivers by name.
var Protocols = pubsub.Protocols

// MQTTOptions returns the options of a client that does not reconnect. The broker is a URL, and
// dial is used if its scheme is tcp.
func MQTTOptions(broker string, dial DialFunc, id string) *mqtt.ClientOptions {
	o := mqttclient.Options(broker, dial, id)
	if len(o.Servers) == 1 && o.Servers[0].Scheme != "tcp" {
		o.CustomOpenConnectionFn = nil
		o.SetWebsocketOptions(&mqtt.WebsocketOptions{Proxy: http.ProxyURL(nil)})
	}
	return o
}

// ConnectMQTT connects, and waits up to 30 s for the CONNACK.
func ConnectMQTT(o *mqtt.ClientOptions) (mqtt.Client, error) { return mqttclient.Connect(o) }

// ConnectNATS connects, and does not reconnect when the connection breaks.
func ConnectNATS(c Caller, more ...nats.Option) (*nats.Conn, error) {
	return pubsub.ConnectNATS(c, more...)
}
