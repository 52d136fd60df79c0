package mqttclient

import (
	"context"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/eclipse/paho.mqtt.golang/packets"
	"golang.org/x/net/websocket"
)

// The broker's URL names a server that answers, so a client that ignored the dialer would connect.
func TestClientConnectsOnlyThroughItsDialer(t *testing.T) {
	broker := httptest.NewServer(websocket.Handler(func(c *websocket.Conn) {
		c.PayloadType = websocket.BinaryFrame
		for Expect[*packets.ConnectPacket](c) == nil {
			_ = packets.NewControlPacket(packets.Connack).Write(c)
		}
	}))
	defer broker.Close()
	address := broker.Listener.Addr().String()

	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	for scheme, want := range map[string]string{"tcp": net.ErrClosed.Error(), "ws": net.ErrClosed.Error(), "wss": "scheme", "ssl": "scheme"} {
		if _, err := Connect(Options(scheme+"://"+address, refuse, "meter")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", scheme, err, want)
		}
	}
	client, err := Connect(Options("ws://"+address+"/mqtt", new(net.Dialer).DialContext, "meter"))
	if err != nil {
		t.Fatal(err)
	}
	client.Disconnect(0)
}
