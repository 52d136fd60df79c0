package aggregate

import (
	"slices"
	"strings"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/parsers"
	"sheaf/parsers/parsertest"
)

func loginSample(name string) parsertest.LoginSample {
	samples := parsertest.LoginSamples(rightSecret)
	return samples[slices.IndexFunc(samples, func(s parsertest.LoginSample) bool { return s.Name == name })]
}

// An openConnection has logged in, and has sent more than its opening since.
type openConnection struct {
	port    uint16
	earlier []string
	renewal string
}

func openConnections() map[string]openConnection {
	long := strings.Repeat("a", openingBytes)
	again := func(name, message string) openConnection {
		s := loginSample(name)
		return openConnection{s.Port, []string{s.Greeting, s.Login, message}, s.Login}
	}
	publish := string(codectest.Publish("a/b", long, 0))
	request := parsertest.AMQP10Request("/queues/a", long)
	inWebSocket := func(name string) openConnection {
		c := again("AMQP 1.0 in WebSocket", parsertest.MaskedFrame(request))
		c.renewal = parsertest.MaskedFrame(loginSample(name).Login)
		return c
	}

	return map[string]openConnection{
		"MQTT":                  again("MQTT AUTH", publish),
		"NATS":                  again("NATS token", "PUB a 8192\r\n"+long+"\r\n"),
		"Redis":                 again("Redis", "*2\r\n$4\r\nECHO\r\n$8192\r\n"+long+"\r\n"),
		"Redis HELLO":           again("Redis HELLO", "*2\r\n$4\r\nECHO\r\n$8192\r\n"+long+"\r\n"),
		"AMQP":                  again("AMQP new secret", strings.Repeat("\x08\x00\x00\x00\x00\x00\x00\xce", 1025)),
		"Kafka":                 again("Kafka", strings.Repeat(loginSample("Kafka").Greeting, 400)),
		"Azure":                 again("AMQP 1.0 token", request),
		"OASIS":                 again("AMQP 1.0 token of OASIS", request),
		"RabbitMQ":              again("AMQP 1.0 token of RabbitMQ", request),
		"Azure in WebSocket":    inWebSocket("AMQP 1.0 token"),
		"RabbitMQ in WebSocket": inWebSocket("AMQP 1.0 token of RabbitMQ"),
	}
}

// open sends what precedes the renewal.
func (c *openConnection) open(t *testing.T, m *Merger, client int) *dialler {
	d := &dialler{Client: client, port: c.port, isSplit: client%2 == 0}
	for _, b := range d.dial(c.earlier...) {
		add(t, m, 0, b)
		m.Flush(nil, 0, FlushEnd)
	}
	return d
}

func TestRenewedSecretIsFoundWhereverItIsCut(t *testing.T) {
	for name, c := range openConnections() {
		t.Run(name, func(t *testing.T) {
			m := newMerger(t, Config{Similarity: ByNothing})
			for cut := 1; cut < len(c.renewal); cut++ {
				d := c.open(t, m, cut)
				got := markedBytes(t, m, d.packet(parsers.FlagACK, c.renewal[:cut]), d.packet(parsers.FlagACK, c.renewal[cut:]))
				if !strings.Contains(strings.Join(got, ""), rightSecret) {
					t.Fatalf("cut at %d: the secrets are %q, want %q among them", cut, got, rightSecret)
				}
			}
		})
	}
}

// A gateway that has restarted knows neither the connection's opening nor its links.
func TestRenewedSecretIsFoundOnAnOlderConnection(t *testing.T) {
	for name, c := range openConnections() {
		if strings.Contains(name, "WebSocket") {
			continue
		}
		got := markedBytes(t, newMerger(t, Config{}), (&dialler{port: c.port}).packet(parsers.FlagACK, c.renewal))
		if got[0] != rightSecret {
			t.Errorf("%s: the secrets are %q, want %q", name, got, rightSecret)
		}
	}
}

func TestOnlyTheTokenAmongRequestsIsSecret(t *testing.T) {
	request := parsertest.AMQP10Request("/queues/a", "PUT /auth/tokens")
	frames := request + parsertest.AMQP10Request("/auth/tokens", rightSecret) + request
	for name, payload := range map[string]string{"RabbitMQ": frames, "RabbitMQ in WebSocket": parsertest.MaskedFrame(frames)} {
		m := newMerger(t, Config{})
		c := openConnections()[name]
		if got := markedBytes(t, m, c.open(t, m, 1).packet(parsers.FlagACK, payload)); got[0] != rightSecret {
			t.Errorf("%s: the secrets are %q, want %q", name, got, rightSecret)
		}
	}
}

func TestWatchingForARenewalDoesNotAllocate(t *testing.T) {
	m := newMerger(t, Config{})
	c := openConnections()["Azure in WebSocket"]
	d := c.open(t, m, 1)

	const runs = 50
	message := parsertest.MaskedFrame(parsertest.AMQP10Request("/queues/a", "b"))
	var packets [][]byte
	for range 2 * runs {
		packets = append(packets, d.packet(parsers.FlagACK, message[:30]), d.packet(parsers.FlagACK, message[30:]))
	}
	frame := make([]byte, 0, 1<<10)
	send := func() {
		m.Add(0, packets[0])
		m.Add(0, packets[1])
		m.Flush(frame, 0, FlushEnd)
		packets = packets[2:]
	}

	for range runs - 1 {
		send()
	}
	if n := testing.AllocsPerRun(runs, send); n != 0 {
		t.Errorf("a message that is cut costs %v allocations, want none", n)
	}
}
