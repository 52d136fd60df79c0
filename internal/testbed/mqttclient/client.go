// Package mqttclient is the MQTT client of the tests, the checker, the recorder and the demo.
//
// [Options] and [Connect] set up a paho client on any kind of connection. The functions in
// packet.go are for tests that control every byte, or that need thousands of cheap clients.
package mqttclient

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"golang.org/x/net/websocket"
)

// A DialFunc connects, like DialContext of a net.Dialer.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Options returns the options of a client that does not reconnect, so that a broken connection is
// noticed. The broker is a URL with the scheme tcp, which is the default, or ws. The client connects
// only through dial, which may add TLS.
func Options(broker string, dial DialFunc, id string) *mqtt.ClientOptions {
	return mqtt.NewClientOptions().
		AddBroker(broker).
		SetClientID(id).
		SetKeepAlive(120 * time.Second).
		SetPingTimeout(60 * time.Second).
		SetConnectTimeout(20 * time.Second).
		SetAutoReconnect(false).
		SetOrderMatters(true).
		SetCustomOpenConnectionFn(dial.open)
}

// open connects to a broker. It replaces paho's own function, which would use the process's network.
func (dial DialFunc) open(broker *url.URL, o mqtt.ClientOptions) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), o.ConnectTimeout)
	defer cancel()
	switch broker.Scheme {
	case "tcp":
		return dial(ctx, "tcp", broker.Host)
	case "ws":
		return dial.openWebSocket(ctx, broker)
	}
	return nil, fmt.Errorf("%s: the scheme must be tcp or ws", broker)
}

// openWebSocket connects with the subprotocol and the binary frames of MQTT 3.1.1, section 6.
func (dial DialFunc) openWebSocket(ctx context.Context, broker *url.URL) (net.Conn, error) {
	config, err := websocket.NewConfig(broker.String(), "http://"+broker.Host)
	if err != nil {
		return nil, err
	}
	config.Protocol = []string{"mqtt"}
	conn, err := dial(ctx, "tcp", broker.Host)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	ws, err := websocket.NewClient(config, conn)
	if err != nil {
		conn.Close()
		return nil, err
	}
	ws.PayloadType = websocket.BinaryFrame
	return ws, nil
}

// Connect connects, and waits up to 30 s for the CONNACK.
func Connect(o *mqtt.ClientOptions) (mqtt.Client, error) {
	c := mqtt.NewClient(o)
	t := c.Connect()
	if !t.WaitTimeout(30 * time.Second) {
		return nil, fmt.Errorf("%s: no CONNACK in 30 s", o.ClientID)
	}
	return c, t.Error()
}

// Wait returns the result of a subscription or a publication, or an error after the timeout.
func Wait(t mqtt.Token, timeout time.Duration) error {
	if t.WaitTimeout(timeout) {
		return t.Error()
	}
	if _, ok := t.(*mqtt.SubscribeToken); ok {
		return fmt.Errorf("no SUBACK in %v", timeout)
	}
	return fmt.Errorf("no acknowledgement in %v", timeout)
}

// Await is like [Wait], but gives up when ctx ends.
func Await(ctx context.Context, t mqtt.Token) error {
	select {
	case <-t.Done():
		return t.Error()
	case <-ctx.Done():
		return ctx.Err()
	}
}
