package check

import "context"

// A Protocol is a way to use a broker, and what that promises.
type Protocol struct {
	Guarantee Guarantee
	Port      uint16 // on which such brokers listen by default
	open      func(connection) (session, error)
}

// Protocols are those that can be checked, by name.
var Protocols = map[string]Protocol{
	"mqtt0":     {AtMostOnce, 1883, openMQTT(0)},
	"mqtt1":     {AtLeastOnce, 1883, openMQTT(1)},
	"mqtt2":     {ExactlyOnce, 1883, openMQTT(2)},
	"nats":      {AtMostOnce, 4222, openNATS},
	"jetstream": {ExactlyOnce, 4222, openJetStream},
	"redis":     {ExactlyOnce, 6379, openRedis},
	"amqp":      {AtLeastOnce, 5672, openAMQP},
}

// A session is a client library at work on one connection. The context ends with that.
type session interface {
	// subscribe begins the client's subscription or resumes it, and returns once the
	// broker has agreed. From then on deliveries go to the client, one after another.
	subscribe(ctx context.Context) error
	// publish returns when the body, which it owns, is acknowledged, or has left where
	// the protocol acknowledges nothing.
	publish(ctx context.Context, body []byte) error
	// discard removes what the broker keeps for the subscriber.
	discard(ctx context.Context) error
	// close frees what the library holds.
	close()
}
