package hold

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"sheaf/engine/split/stream"
	"sheaf/parsers/builtin"
)

func TestRestOfAMessageThatHasBegunToCrossIsPrompt(t *testing.T) {
	for cut := 1; cut < len(publish0); cut++ {
		c := newMQTTClient(t)
		c.send(publish0[:cut])
		c.unsent = 0
		if d := c.send(publish0[cut:]); d.Wait != prompt.Wait {
			t.Errorf("after %d bytes: %+v", cut, d)
		}
		c.unsent = 0
		if d := c.send(publish0); d != long {
			t.Errorf("the next message: %+v", d)
		}
	}
}

func TestUnknownTopicMayBeUrgent(t *testing.T) {
	const connect5, connack5 = "\x10\x0f\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x02id", "\x20\x03\x00\x00\x00"
	publish := func(topic string, alias uint16) string {
		body := append(binary.BigEndian.AppendUint16(nil, uint16(len(topic))), topic...)
		body = binary.BigEndian.AppendUint16(append(body, 3, 0x23), alias)
		return string(binary.AppendUvarint([]byte{0x30}, uint64(len(body)))) + string(body)
	}
	for name, test := range map[string]struct {
		topic   string
		alias   uint16
		filters bool
		want    stream.Delivery
	}{
		"a known alias":         {"plant/t", 64, true, long},
		"an urgent alias":       {"alarm/fire", 64, true, urgent},
		"a high alias":          {"alarm/fire", 65, true, urgent},
		"a long topic":          {"alarm/" + strings.Repeat("x", 300), 1, true, urgent},
		"without urgent topics": {"alarm/fire", 65, false, long},
	} {
		c := newClient(t, 1883)
		if !test.filters {
			c.flow.SetPolicy(NewPolicy(Settings{Window: long.Wait, Burst: prompt.Wait}, builtin.Registry()))
		}
		c.send(connect5)
		c.receive(connack5)
		first, second := c.send(publish(test.topic, test.alias)), c.send(publish("", test.alias))
		if first != test.want || second != test.want {
			t.Errorf("%s: %+v with the topic, and %+v without", name, first, second)
		}
	}
}

func TestNATSReplies(t *testing.T) {
	const pull = "PUB $JS.API.CONSUMER.MSG.NEXT.S.c _INBOX.w 1\r\n1\r\n"
	const stored = "MSG s 1 $JS.ACK.S.c.1.1.1.1.0 2\r\nhi\r\n"
	for name, test := range map[string]struct {
		received []string
		sent     string
		want     stream.Delivery
	}{
		"a service's reply":        {[]string{"MSG ask 1 tenant.inbox.a 0\r\n\r\n"}, "PUB tenant.inbox.a 0\r\n\r\n", prompt},
		"a request with headers":   {[]string{"HMSG ask 1 mine 12 12\r\nNATS/1.0\r\n\r\n\r\n"}, "PUB mine 0\r\n\r\n", prompt},
		"the server passes it on":  {[]string{"PUB ask tenant.inbox.a 0\r\n\r\n"}, "MSG tenant.inbox.a 1 0\r\n\r\n", prompt},
		"a request that was cut":   {[]string{"MSG ask 1 tenant.in", "box.a 0\r\n\r\n"}, "PUB tenant.inbox.a 0\r\n\r\n", prompt},
		"another subject":          {[]string{"MSG ask 1 tenant.inbox.a 0\r\n\r\n"}, "PUB tenant.plant 0\r\n\r\n", long},
		"no request":               {[]string{"MSG tenant.inbox.a 1 0\r\n\r\n"}, "PUB tenant.inbox.a 0\r\n\r\n", long},
		"a pulled message":         {[]string{pull}, stored, prompt},
		"a pushed message":         {nil, stored, confirm},
		"a plain one beside pulls": {[]string{pull}, "MSG s 2 0\r\n\r\n", long},
	} {
		c := newClient(t, 4222)
		c.send("PING\r\n")
		for _, text := range test.received {
			c.receive(text)
		}
		c.now += 500 * ms
		if d := c.send(test.sent); d != test.want {
			t.Errorf("%s: the delivery is %+v, want %+v", name, d, test.want)
		}
	}
}

func TestEvictedInboxStillGetsItsReply(t *testing.T) {
	const telemetry = "PUB plant 0\r\n\r\n"
	c := newClient(t, 4222)
	c.send("PING\r\n")
	request := func(i int) { c.receive(fmt.Sprintf("MSG ask 1 user%d.1 0\r\n\r\n", i)) }
	for i := range maxInboxes {
		request(i)
	}
	if d := c.send(telemetry); d != long {
		t.Errorf("with a full table: %+v", d)
	}
	request(maxInboxes)
	if d := c.send("PUB user0.1 0\r\n\r\n"); d != prompt || len(c.flow.requests.inboxes) != maxInboxes {
		t.Errorf("the reply to the evicted inbox: %+v", d)
	}
	c.now += doubtTime
	if d := c.send(telemetry); d != long {
		t.Errorf("once its requester has given up: %+v", d)
	}
}
