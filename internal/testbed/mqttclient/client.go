// Package mqttclient is the MQTT client of the tests, the checker, the recorder and the demo.
//
// [Options] and [Connect] set up a paho client on any kind of connection. The functions in
// packet.go are for tests that control every byte, or that need thousands of cheap clients.
package mqttclient

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

// A DialFunc connects, like DialContext of a net.Dialer.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Options returns the options of a client that does not reconnect, so that a broken connection is
// noticed. The broker is a URL, and dial is used if its scheme is tcp, which is the default.
func Options(broker string, dial DialFunc, id string) *mqtt.ClientOptions {
	o := mqtt.NewClientOptions().
		AddBroker(broker).
		SetClientID(id).
		SetWebsocketOptions(&mqtt.WebsocketOptions{Proxy: func(*http.Request) (*url.URL, error) { return nil, nil }}).
		SetKeepAlive(120 * time.Second).
		SetPingTimeout(60 * time.Second).
		SetConnectTimeout(20 * time.Second).
		SetAutoReconnect(false).
		SetOrderMatters(true)
	if len(o.Servers) == 1 && o.Servers[0].Scheme == "tcp" {
		o.SetCustomOpenConnectionFn(func(uri *url.URL, o mqtt.ClientOptions) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(context.Background(), o.ConnectTimeout)
			defer cancel()
			return dial(ctx, "tcp", uri.Host)
		})
	}
	return o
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
