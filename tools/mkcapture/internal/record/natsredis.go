//go:build !short

package record

import (
	"crypto/tls"
	"errors"
	"time"

	"github.com/alicebob/miniredis/v2"
	nats "github.com/nats-io/nats-server/v2/server"
)

func startNATS() (*broker, error) { return startNATSWith(&nats.Options{}) }

// startNATSWith starts nats-server with the given options, on a free loopback port.
func startNATSWith(o *nats.Options) (*broker, error) {
	o.Host = "127.0.0.1"
	o.Port = nats.RANDOM_PORT
	o.NoSigs = true
	o.NoLog = true
	s, err := nats.NewServer(o)
	if err != nil {
		return nil, err
	}
	s.Start()
	if !s.ReadyForConnections(10 * time.Second) {
		s.Shutdown()
		return nil, errors.New("not ready after 10 s")
	}
	return &broker{address: s.Addr().String(), end: func() { s.Shutdown(); s.WaitForShutdown() }}, nil
}

// startSecureNATS starts a nats-server that requires a TLS handshake after its INFO message.
func startSecureNATS(a *authority) (*broker, error) {
	cert, err := a.issue(brokerName)
	if err != nil {
		return nil, err
	}
	b, err := startNATSWith(&nats.Options{
		TLS:        true,
		TLSTimeout: timeout.Seconds(),
		TLSConfig:  &tls.Config{Certificates: []tls.Certificate{cert}},
	})
	if err != nil {
		return nil, err
	}
	b.secure = b.address
	return b, nil
}

func startRedis() (*broker, error) {
	s := miniredis.NewMiniRedis()
	if err := s.StartAddr("127.0.0.1:0"); err != nil {
		return nil, err
	}
	return &broker{address: s.Addr(), end: s.Close}, nil
}
