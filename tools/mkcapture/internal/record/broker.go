package record

import (
	"errors"
	"fmt"
	"log/slog"
	"net"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/listeners"
)

// ErrNoBroker means that a workload's broker is neither embedded nor given by its address, or that mosquitto or
// openssl is needed and cannot be run.
var ErrNoBroker = errors.New("there is no broker to embed")

// A broker listens on loopback.
type broker struct {
	address string // address accepts unencrypted connections.
	secure  string // secure accepts TLS. It equals address if the broker requires TLS there.
	end     func()
}

// brokers maps each protocol to the function that starts its embedded broker.
var brokers = map[string]func() (*broker, error){
	"mqtt":  startMQTT,
	"nats":  startNATS,
	"redis": startRedis,
}

// startBroker starts the embedded broker for a protocol.
// If at is not empty, it uses the running broker at that address instead.
func startBroker(protocol, at string) (*broker, error) {
	if at != "" {
		return &broker{address: at, end: func() {}}, nil
	}
	start, ok := brokers[protocol]
	if !ok {
		return nil, fmt.Errorf("%w for %s", ErrNoBroker, protocol)
	}
	b, err := start()
	if err != nil {
		return nil, fmt.Errorf("a broker for %s: %w", protocol, err)
	}
	return b, nil
}

func startMQTT() (*broker, error) {
	s := mqtt.New(&mqtt.Options{Logger: slog.New(slog.DiscardHandler)})
	if err := s.AddHook(new(auth.AllowHook), nil); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	if err := s.AddListener(listeners.NewNet("loopback", l)); err != nil {
		return nil, err
	}
	return &broker{address: l.Addr().String(), end: func() { s.Close() }}, s.Serve()
}
