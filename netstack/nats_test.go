//go:build !slim && !short

package netstack

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"sheaf/internal/testbed/certtest"
	"sheaf/netstack/internal/nettest"
)

// These are the ways in which one side of a NATS connection can use TLS.
const (
	noTLS          = "no TLS"
	infoFirst      = "INFO first"
	handshakeFirst = "handshake first"
)

// natsGateway starts a NATS server behind an upstream. It returns the clients' URL and options, and
// the upstream's outcomes.
func natsGateway(t *testing.T, clientMode, serverMode string, upstreamTLS bool) (string, []nats.Option, chan error) {
	ca := certtest.NewCA(t, "an authority")
	serverTLS := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}})}}
	clientTLS := &tls.Config{ServerName: "broker.test", RootCAs: ca.Pool()}
	options := &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, Authorization: "secret", AuthTimeout: 60, TLSTimeout: 60}
	if serverMode != noTLS {
		options.TLSConfig, options.TLSHandshakeFirst = serverTLS, serverMode == handshakeFirst
	}
	broker, err := server.NewServer(options)
	if err != nil {
		t.Fatal(err)
	}
	broker.Start()
	t.Cleanup(broker.Shutdown)
	if !broker.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}

	at, outcomes := netip.AddrPortFrom(nettest.Server4, 4222), make(chan error, 16)
	upstream := &Upstream{Address: broker.Addr().String(), Report: func(err error) { outcomes <- err }}
	if upstreamTLS {
		upstream.TLS = func(UpstreamClient) (*tls.Config, error) { return clientTLS, nil }
	}
	cfg := TerminateConfig{Prefixes: nettest.Prefixes("10.2.0.0/24"), Upstreams: map[netip.AddrPort]*Upstream{at: upstream}}
	client := []nats.Option{nats.Token("secret"), nats.Timeout(time.Minute), nats.NoReconnect()}
	if clientMode != noTLS {
		cfg.TLS = map[netip.AddrPort]*TLSFront{at: NewTLSFront(TLSFrontConfig{Config: func() *tls.Config { return serverTLS }})}
		client = append(client, nats.Secure(clientTLS))
	}
	if clientMode == handshakeFirst {
		client = append(client, nats.TLSHandshakeFirst())
		upstream.GreetingDelay = time.Hour // The default is tested in virtual time.
	}
	clients, brokers := backToBack(t, StackConfig{})
	if _, err := brokers.Terminate(cfg); err != nil {
		t.Fatal(err)
	}
	f, changed := forward(t, clients, ForwardConfig{From: "tcp:127.0.0.1:0", To: at})
	next(t, changed, nil)
	return "nats://" + f.Addr().String(), client, outcomes
}

func TestNATSClientsConnect(t *testing.T) {
	for _, modes := range [][2]string{
		{noTLS, infoFirst}, {noTLS, handshakeFirst},
		{infoFirst, noTLS}, {infoFirst, infoFirst},
		{handshakeFirst, noTLS}, {handshakeFirst, infoFirst}, {handshakeFirst, handshakeFirst},
	} {
		t.Run(fmt.Sprintf("client %s, server %s", modes[0], modes[1]), func(t *testing.T) {
			url, options, _ := natsGateway(t, modes[0], modes[1], modes[1] != noTLS)
			c, err := nats.Connect(url, options...)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			c.Subscribe("echo", func(m *nats.Msg) { m.Respond(m.Data) })
			if reply, err := c.Request("echo", []byte("hello"), time.Minute); err != nil || string(reply.Data) != "hello" {
				t.Errorf("the reply is %v, %v, want hello", reply, err)
			}
			if _, err := c.TLSConnectionState(); (err != nil) != (modes[0] == noTLS) {
				t.Errorf("the client's TLS state: %v", err)
			}
		})
	}
}

func TestNATSBackendThatRequiresTLS(t *testing.T) {
	for _, clientMode := range []string{infoFirst, handshakeFirst} {
		t.Run(clientMode, func(t *testing.T) {
			url, options, outcomes := natsGateway(t, clientMode, infoFirst, false)
			if c, err := nats.Connect(url, options...); err == nil {
				c.Close()
				t.Fatal("the client connected")
			}
			if err := <-outcomes; !errors.Is(err, ErrUpstreamExpectsTLS) {
				t.Errorf("reported %v", err)
			}
		})
	}
}
