package hold

import (
	"testing"
	"time"

	"sheaf/engine/split/stream"
	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/parsers/parsertest"
)

// restart gives the client the flow that the gateway's next process would have.
func (c *client) restart(t *testing.T, port uint16) {
	t.Helper()
	saved := c.flow.Save(c.now)
	c.flow = newClient(t, port).flow
	if !c.flow.Restore(c.now, &saved) {
		t.Fatalf("Restore refuses %+v", saved)
	}
}

// receiveFromServer gives the client bytes of its server.
func (c *client) receiveFromServer(text string) { c.flow.Received(c.now, []byte(text), &c.mqtt) }

// A topic that is no longer known would count as urgent for the rest of the connection.
func TestRestartAtAnyByteKeepsTheNextMessagesWait(t *testing.T) {
	const (
		open10   = "\x00\x00\x00\x0c\x02\x00\x00\x00\x00\x53\x10\x45"
		fields   = "Upgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
		tuneOK   = "\x01\x00\x00\x00\x00\x00\x0c\x00\x0a\x00\x1f\x00\x00\x00\x02\x00\x00\x00\x00\xce"
		connack5 = "\x82\x05\x20\x03\x00\x00\x00"
	)
	withOpen := func(m published) published {
		const header = "AMQP\x00\x01\x00\x00"
		m.login = header + open10 + m.login[len(header):]
		return m
	}
	for _, topic := range []string{"alarm/a", "logs"} {
		alias, amqp := viaAlias(topic, 5), viaAMQP("", topic)
		amqp.login += tuneOK
		framed := published{9001, "GET / HTTP/1.1\r\n" + fields + parsertest.MaskedFrame(alias.login), parsertest.MaskedFrame(alias.message)}
		for name, m := range map[string]struct {
			published
			welcome string
		}{
			"MQTT 5 alias":              {alias, ""},
			"MQTT 5 alias in WebSocket": {framed, "HTTP/1.1 101 OK\r\n" + fields + connack5},
			"AMQP":                      {amqp, ""},
			"AMQP 1.0":                  {withOpen(viaAMQP10(topic)), "AMQP\x00\x01\x00\x00" + open10},
			"AMQP 1.0 with a source":    {withOpen(viaLink(topic, "other")), "AMQP\x00\x01\x00\x00" + open10},
			"STOMP":                     {viaSTOMP(topic), "CONNECTED\n\n\x00"},
			"Redis":                     {viaRedis(topic), ""},
		} {
			for cut := range len(m.message) {
				var got [2]stream.Delivery
				for restarts := range got {
					c := newClient(t, m.port)
					c.send(m.login)
					c.receiveFromServer(m.welcome)
					c.send(m.message + m.message[:cut])
					for range restarts * 2 {
						c.restart(t, m.port)
					}
					c.send(m.message[cut:])
					c.now += time.Hour
					got[restarts] = c.send(m.message)
				}
				if got[1] != got[0] {
					t.Errorf("%s, %s, restart after %d bytes: delivery = %+v, want %+v", name, topic, cut, got[1], got[0])
				}
			}
		}
	}
}

func TestRestartKeepsTheLimitOfSilence(t *testing.T) {
	const port, login, welcome = 61613, "STOMP\nheart-beat:20000,0\n\n\x00", "CONNECTED\nheart-beat:0,20000\n\n\x00"
	message := viaSTOMP("logs").message

	c := newClient(t, port)
	c.send(login)
	c.receiveFromServer(welcome)
	c.restart(t, port)
	if got := c.send(message).Wait; got != prompt.Wait {
		t.Errorf("the first message after the pause waits for %v, want %v", got, prompt.Wait)
	}
	c.flow.SetSentAt(c.now)
	c.now += 5 * time.Second
	if got := c.send(message).Wait; got != 5*time.Second {
		t.Errorf("the next message waits for %v, want the rest of the interval, 5s", got)
	}

	c = newClient(t, port)
	c.send(login)
	c.restart(t, port)
	c.receiveFromServer(welcome)
	c.restart(t, port)
	c.now += time.Minute
	if got := c.send(message).Wait; got != prompt.Wait {
		t.Errorf("after a restart during the login, a message waits for %v, want %v", got, prompt.Wait)
	}
}
