package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/testbed/pubsub"
)

// rabbitmq starts RabbitMQ with AMQP, STOMP and the extra configuration lines. Its files are in the lab's
// directory. The test starts Erlang's port mapper itself, because RabbitMQ would start it as a daemon that
// outlives the test.
func (s *site) rabbitmq(lines ...string) *process {
	const server = "/usr/lib/rabbitmq/bin/rabbitmq-server" // The wrapper in PATH would switch users.
	l := s.lan.lab
	l.t.Helper()
	l.program(server, "rabbitmq-server")
	dir := filepath.Join(l.dir, "rabbitmq")
	if err := os.Mkdir(dir, 0o700); err != nil {
		l.t.Fatal(err)
	}
	for name, lines := range map[string][]string{
		"rabbitmq.conf": append([]string{
			fmt.Sprintf("listeners.tcp.1 = %s:5672", s.host4),
			fmt.Sprintf("stomp.listeners.tcp.1 = %s:61613", s.host4),
			"loopback_users = none",
			"disk_free_limit.absolute = 1MB",
			"log.file = false",
			"log.console = true",
			"log.console.level = warning",
		}, lines...),
		"plugins":         {"[rabbitmq_stomp]."},
		"advanced.config": {"[]."},
		"env.conf":        nil,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			l.t.Fatal(err)
		}
	}
	env := append(os.Environ(), "HOME="+dir, "ERL_EPMD_ADDRESS=127.0.0.1",
		"RABBITMQ_NODENAME=sheaf@localhost",
		"RABBITMQ_CONF_ENV_FILE="+dir+"/env.conf",
		"RABBITMQ_CONFIG_FILE="+dir+"/rabbitmq.conf",
		"RABBITMQ_ADVANCED_CONFIG_FILE="+dir+"/advanced.config",
		"RABBITMQ_ENABLED_PLUGINS_FILE="+dir+"/plugins",
		"RABBITMQ_MNESIA_BASE="+dir+"/mnesia",
		"RABBITMQ_LOG_BASE="+dir,
		"RABBITMQ_PID_FILE="+dir+"/pid",
		"RABBITMQ_ALLOW_INPUT=1", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-noinput", // This makes the script exec the server.
	)
	start := func(program string, ports ...int) *process {
		cmd := s.lan.command(program)
		cmd.Env, cmd.Dir = env, dir
		p := launch(l.t, filepath.Base(program), cmd)
		s.listening(ports...)
		return p
	}
	start("epmd", 4369)
	return start(server, 5672, 61613)
}

// TestRabbitMQ tests AMQP and STOMP with one instance of RabbitMQ.
func TestRabbitMQ(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().rabbitmq()
	l.compare(
		trial{
			fanout:   fanout{protocol: "amqp", topic: "plant.line-3.state"},
			delivery: tally{"amqp", "basic.deliver", pubsub.Exchange + "/plant.line-3.state"},
			typical:  2.7,
		},
		trial{
			fanout:   fanout{protocol: "amqp", topic: "plant.line-3.orders", qos: 1, far: true},
			delivery: tally{"amqp", "basic.deliver", pubsub.Exchange + "/plant.line-3.orders"}, answer: tally{"amqp", "basic.ack", ""},
			typical: 5.8,
		},
		trial{
			fanout:   fanout{protocol: "stomp", topic: "plant.line-4.state"},
			delivery: tally{"stomp", "MESSAGE", "/topic/plant.line-4.state"},
			typical:  3.2,
		},
		trial{
			fanout:   fanout{protocol: "stomp", topic: "plant.line-4.orders", qos: 1, far: true},
			delivery: tally{"stomp", "MESSAGE", "/topic/plant.line-4.orders"}, answer: tally{"stomp", "ACK", ""},
			typical: 7.9,
		},
	)
}
