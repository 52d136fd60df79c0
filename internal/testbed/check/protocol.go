package check

import "context"

// A Protocol describes a client protocol and its delivery guarantee.
type Protocol struct {
	Guarantee Guarantee
	Port      uint16 // Port is the broker's default port.
	open      func(connection) (session, error)
}

// Protocols lists the supported protocols by name.
var Protocols = map[string]Protocol{
	"mqtt0":     {AtMostOnce, 1883, openMQTT(0)},
	"mqtt1":     {AtLeastOnce, 1883, openMQTT(1)},
	"mqtt2":     {ExactlyOnce, 1883, openMQTT(2)},
	"nats":      {AtMostOnce, 4222, openNATS},
	"jetstream": {ExactlyOnce, 4222, openJetStream},
	"redis":     {ExactlyOnce, 6379, openRedis},
	"amqp":      {AtLeastOnce, 5672, openAMQP},
}

// A session wraps a client library for one connection. The context passed to
// its methods ends with the connection.
type session interface {
	// subscribe begins the client's subscription or resumes it, and returns once the
	// broker has agreed. From then on deliveries go to the client, one after another.
	subscribe(ctx context.Context) error
	// publish takes ownership of body and waits for the acknowledgement. If the
	// protocol has none, it returns after sending.
	publish(ctx context.Context, body []byte) error
	// discard removes what the broker keeps for the subscriber.
	discard(ctx context.Context) error
	// close frees what the library holds.
	close()
}
