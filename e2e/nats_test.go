package e2e

import (
	"testing"

	"sheaf/internal/testbed/pubsub"
)

// nats starts nats-server, with JetStream and more arguments.
func (s *site) nats(args ...string) {
	l := s.lan.lab
	l.t.Helper()
	l.program("nats-server", "nats-server")
	args = append(args, "-a", s.host4.String(), "-p", "4222", "-js", "-sd", l.dir+"/jetstream")
	launch(l.t, "nats-server", s.lan.command("nats-server", args...))
	s.listening(4222)
}

func TestNATS(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().nats()
	l.compare(
		trial{
			fanout:   fanout{protocol: "nats", topic: "plant.line-3.state"},
			delivery: tally{"nats", "MSG", "plant.line-3.state"},
			typical:  4.5,
		},
		trial{
			fanout:   fanout{protocol: "nats", topic: "plant.line-3.orders", qos: 1, far: true},
			delivery: tally{"nats", "MSG", "plant.line-3.orders"}, answer: tally{"nats", "PUB", "$JS.ACK." + pubsub.Stream},
			typical: 8.4,
		},
	)
}
