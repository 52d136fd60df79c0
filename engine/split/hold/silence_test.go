package hold

import (
	"testing"
	"time"

	"sheaf/engine/config/splittimes"
	"sheaf/engine/split/stream"
	"sheaf/parsers/builtin"
)

const (
	amqpHeartbeat = "\x08\x00\x00\x00\x00\x00\x00\xce"
	amqpPublish   = "\x01\x00\x01\x00\x00\x00\x0a\x00\x3c\x00\x28\x00\x00\x00\x01k\x00\xce"
	amqpBody      = "\x03\x00\x01\x00\x00\x00\x02hi\xce"
)

// A login is how a connection begins.
type login struct {
	port           uint16
	sent, received string
}

func inFrame(packet string) string {
	return string([]byte{0x82, 0x80 | byte(len(packet)), 0, 0, 0, 0}) + packet
}

func webSocketLogin(keepalive byte) login {
	const headers = "Upgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
	packet := connect[:11] + string([]byte{keepalive}) + connect[12:]
	return login{443, "GET / HTTP/1.1\r\n" + headers + inFrame(packet), "HTTP/1.1 101 OK\r\n" + headers + "\x82\x04" + connack}
}

func amqpLogin(period byte) login {
	return login{port: 5672, sent: "AMQP\x00\x00\x09\x01" + tuneOK(string([]byte{0, period}))}
}

// start returns a client whose login has just left.
func (l login) start(t *testing.T, window time.Duration) *client {
	c := newClient(t, l.port)
	c.flow.SetPolicy(NewPolicy(Settings{Window: window, ConfirmWindow: window, Burst: prompt.Wait}, builtin.Registry()))
	c.send(l.sent)
	c.flow.SetSentAt(c.now)
	c.receive(l.received)
	return c
}

func TestWaitAfterASilence(t *testing.T) {
	wsPing, wsPublish := inFrame("\xc0\x00"), inFrame(publish0)
	stomp := login{61613, "CONNECT\nheart-beat:20000,0\n\n\x00", "CONNECTED\nheart-beat:0,20000\n\n\x00"}
	for _, test := range []struct {
		name                       string
		login                      login
		text                       string
		window, rtt, silence, want time.Duration
	}{
		{"a heartbeat without windows", amqpLogin(60), amqpHeartbeat, 0, 0, 30 * sec, 4 * sec},
		{"a frequent heartbeat", amqpLogin(60), amqpHeartbeat, splittimes.MaxWindow, 0, 2 * sec, 500 * ms},
		{"one heartbeat a period", amqpLogin(10), amqpHeartbeat, 0, 0, 10 * sec, 1250 * ms},
		{"a late heartbeat", amqpLogin(60), amqpHeartbeat, 0, 250 * ms, 86 * sec, sec},
		{"a very short period", amqpLogin(2), amqpHeartbeat, 0, 0, sec, prompt.Wait},
		{"a ping without windows", webSocketLogin(60), wsPing, 0, 0, 60 * sec, prompt.Wait},
		{"a ping", webSocketLogin(60), wsPing, sec, 0, 60 * sec, sec},
		{"a ping with a long window", webSocketLogin(60), wsPing, splittimes.MaxWindow, 600 * ms, 60 * sec, 1550 * ms},
		{"a ping on a slow link", webSocketLogin(60), wsPing, splittimes.MaxWindow, 2 * sec, 60 * sec, prompt.Wait},
		{"a short keepalive", webSocketLogin(5), wsPing, splittimes.MaxWindow, 0, 5 * sec, 500 * ms},
		{"WebSocket's own ping", webSocketLogin(60), "\x89\x80\x00\x00\x00\x00", splittimes.MaxWindow, 0, 30 * sec, prompt.Wait},
		{"a message in WebSocket", webSocketLogin(60), wsPublish, splittimes.MaxWindow, 0, 10 * sec, 50 * sec},
		{"a message instead of a ping", webSocketLogin(60), wsPublish, splittimes.MaxWindow, 0, 60 * sec, 15 * sec},
		{"a message without a keepalive", webSocketLogin(0), wsPublish, splittimes.MaxWindow, 0, 60 * sec, splittimes.MaxWindow},
		{"an AMQP message", amqpLogin(60), amqpPublish, splittimes.MaxWindow, 0, 10 * sec, 20 * sec},
		{"a STOMP message", stomp, "SEND\ndestination:a\n\nx\x00", splittimes.MaxWindow, 0, 17 * sec, sec},
		{"STOMP", stomp, "\n", splittimes.MaxWindow, 0, 10 * sec, prompt.Wait},
		{"AMQP 1.0", login{port: 5672, sent: "AMQP\x00\x01\x00\x00"}, "\x00\x00\x00\x08\x02\x00\x00\x00", splittimes.MaxWindow, 0, 30 * sec, prompt.Wait},
		{"NATS", login{port: 4222, sent: "PING\r\n"}, "PING\r\n", splittimes.MaxWindow, 0, 30 * sec, prompt.Wait},
		{"Redis", login{port: 6379}, "*1\r\n$4\r\nPING\r\n", splittimes.MaxWindow, 0, 30 * sec, prompt.Wait},
	} {
		c := test.login.start(t, test.window)
		c.now += test.silence
		c.flow.SetRoundTrip(test.rtt)
		c.flow.SetSentAt(c.now) // A segment that only returns credit does not end the silence.
		if got := c.send(test.text).Wait; got != test.want {
			t.Errorf("%s waits for %v, want %v", test.name, got, test.want)
		}
	}
}

func TestHeartbeatDoesNotDelayTheMessageThatItInterrupts(t *testing.T) {
	c := amqpLogin(60).start(t, 20*ms)
	c.now += 30 * sec
	c.send(confirmSelect + amqpPublish + amqpHeartbeat)
	if d := c.send(amqpBody); d != (stream.Delivery{Wait: 20 * ms, Kind: stream.Request}) {
		t.Errorf("the body's delivery is %+v, want a request that waits 20 ms", d)
	}
}
