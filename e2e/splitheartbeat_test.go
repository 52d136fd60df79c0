//go:build linux

package e2e

import (
	"fmt"
	"net"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/pubsub"
)

// With windows of minutes on a lossy link, neither RabbitMQ nor its clients miss a heartbeat. The first client
// runs alone, because the frames of others would take its messages along. It sends too often to need heartbeats.
func TestSplitKeepsAMQPClientsConnected(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, "window = \"5m\"\nconfirm_window = \"5m\"")
	l.Broker().StartRabbitMQ()
	dial := func(network, address string) (net.Conn, error) {
		return l.Clients().LAN.Dial(l.Clients().Host4)(t.Context(), network, address)
	}
	connect := func(period time.Duration) *amqp.Connection {
		conn, err := amqp.DialConfig(fmt.Sprint("amqp://guest:guest@", l.Broker().Host4), amqp.Config{Heartbeat: period, Dial: dial})
		l.OrFatal(err)
		return conn
	}

	publisher := connect(5 * time.Second)
	channel, err := publisher.Channel()
	l.OrFatal(err)
	for range 20 {
		time.Sleep(time.Second)
		l.OrFatal(channel.Publish(pubsub.Exchange, "plant.state", false, false, amqp.Publishing{Body: []byte("running")}))
	}
	l.OrFatal(publisher.Close())

	idle := []*amqp.Connection{connect(3 * time.Second), connect(6 * time.Second), connect(10 * time.Second)}
	time.Sleep(35 * time.Second) // RabbitMQ gives up after at most three periods.
	for _, conn := range idle {
		if err := conn.Close(); err != nil {
			t.Errorf("with a period of %v: %v", conn.Config.Heartbeat, err)
		}
	}
	l.WantOpened(1 + len(idle))
}
