package main

import (
	"log/slog"
	"net"
	"sync"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"
)

// A broker is an MQTT server. It accepts connections itself, because the library's
// Close races with a connection that the library's own listener has just accepted.
type broker struct {
	server   *mqtt.Server
	listener net.Listener
	running  sync.WaitGroup
}

// allowAll admits every client to every topic. The library's own hook would bring a YAML parser into the first build.
type allowAll struct{ mqtt.HookBase }

func (*allowAll) Provides(event byte) bool {
	return event == mqtt.OnConnectAuthenticate || event == mqtt.OnACLCheck
}

func (*allowAll) OnConnectAuthenticate(*mqtt.Client, packets.Packet) bool { return true }

func (*allowAll) OnACLCheck(*mqtt.Client, string, bool) bool { return true }

func startBroker(address string) (b *broker, err error) {
	b = &broker{server: mqtt.New(&mqtt.Options{Logger: slog.New(slog.DiscardHandler)})}
	if err := b.server.AddHook(new(allowAll), nil); err != nil {
		return nil, err
	}
	if b.listener, err = net.Listen("tcp", address); err != nil {
		return nil, err
	}
	if err := b.server.Serve(); err != nil {
		b.listener.Close()
		return nil, err
	}
	b.running.Go(func() {
		for {
			c, err := b.listener.Accept()
			if err != nil {
				return
			}
			b.running.Go(func() { _ = b.server.EstablishConnection("demo", c) }) // The clients report failures.
		}
	})
	return b, nil
}

// close waits for all connections to end, so the gateway in front of the broker must be closed first.
func (b *broker) close() {
	b.listener.Close()
	b.running.Wait()
	_ = b.server.Close()
}
