package hold

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config/topicfilter"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/parsers/builtin"
)

const ms = time.Millisecond

var (
	long    = stream.Delivery{Wait: time.Minute, Kind: stream.OneWay}
	confirm = stream.Delivery{Wait: 10 * time.Second, Kind: stream.Request}
	prompt  = stream.Delivery{Wait: 5 * ms, Kind: stream.Reply}
	urgent  = stream.Delivery{Kind: stream.Request}
	blocked = stream.Delivery{Wait: 5 * ms, Kind: stream.Request}
)

const (
	connect  = "\x10\x0e\x00\x04MQTT\x04\x02\x00\x3c\x00\x02id"
	connack  = "\x20\x02\x00\x00"
	publish0 = "\x30\x04\x00\x01tx"
	publish1 = "\x32\x06\x00\x01t\x00\x01x"
	alarm    = "\x30\x0b\x00\x07alarm/axy"
	puback   = "\x40\x02\x00\x01"
)

// A client is the flow of one host, with a clock.
type client struct {
	flow Flow
	mqtt keepalive.Conn
	now  time.Duration
	// unsent counts the bytes that wait for a frame. A test sends one by setting it to 0.
	unsent int
}

func newClient(t testing.TB, port uint16) *client {
	filters, err := topicfilter.Parse([]string{"alarm/#", "alarm.>"})
	if err != nil {
		t.Fatal(err)
	}
	p := NewPolicy(Settings{Window: long.Wait, ConfirmWindow: confirm.Wait, Burst: prompt.Wait, Urgent: filters}, builtin.Registry())
	key := stream.Key{Local: netip.MustParseAddrPort("10.1.0.7:40000"), Remote: netip.AddrPortFrom(netip.MustParseAddr("10.2.0.10"), port)}
	return &client{flow: p.NewFlow(key), mqtt: keepalive.New(keepalive.Client), now: time.Second}
}

func (c *client) send(text string) stream.Delivery {
	c.mqtt.FromHost(c.now, []byte(text))
	d := c.flow.Delivery(c.now, []byte(text), c.unsent, &c.mqtt)
	c.unsent += len(text)
	return d
}

func (c *client) receive(text string) {
	c.mqtt.ToHost(c.now, []byte(text))
	c.flow.Received(c.now, []byte(text), &c.mqtt)
}

func newMQTTClient(t testing.TB) *client {
	c := newClient(t, 1883)
	if d := c.send(connect); d != prompt {
		t.Fatalf("CONNECT: %+v", d)
	}
	c.receive(connack)
	return c
}

func TestDelivery(t *testing.T) {
	for _, test := range []struct {
		name  string
		port  uint16
		parts []string // The last part is judged.
		want  stream.Delivery
	}{
		{"QoS 0", 1883, []string{publish0}, long},
		{"QoS 1", 1883, []string{publish1}, confirm},
		{"both", 1883, []string{publish0 + publish1 + publish0}, confirm},
		{"an urgent topic", 1883, []string{publish0 + alarm}, urgent},
		{"the rest of an urgent message", 1883, []string{alarm[:12], alarm[12:]}, urgent},
		{"an urgent topic that was cut", 1883, []string{alarm[:6], alarm[6:]}, urgent},
		{"the rest of QoS 0", 1883, []string{publish0[:5], publish0[5:]}, long},
		{"QoS 1 that was cut", 1883, []string{publish1[:2], publish1[2:]}, confirm},
		{"PUBACK", 1883, []string{puback}, prompt},
		{"SUBSCRIBE", 1883, []string{"\x82\x06\x00\x01\x00\x01t\x00"}, prompt},
		{"a DISCONNECT", 1883, []string{"\xe0\x00"}, prompt},
		{"a subscriber's DISCONNECT", 1883, []string{"\x82\x06\x00\x01\x00\x01t\x00", "\xe0\x00"}, prompt},
		{"below the in-flight limit", 1883, []string{strings.Repeat(publish1, 9)}, confirm},
		{"at the in-flight limit", 1883, []string{strings.Repeat(publish1, 10)}, blocked},
		{"NATS PUB", 4222, []string{"PUB a 1\r\nx\r\n"}, long},
		{"NATS HMSG", 4222, []string{"HMSG a 1 12 13\r\nNATS/1.0\r\n\r\nx\r\n"}, long},
		{"a NATS request", 4222, []string{"PUB a _INBOX.1 1\r\nx\r\n"}, confirm},
		{"a delivered NATS request", 4222, []string{"MSG a 1 _INBOX.1 1\r\nx\r\n"}, confirm},
		{"a NATS reply", 4222, []string{"PUB _INBOX.1 1\r\nx\r\n"}, prompt},
		{"a NATS flush", 4222, []string{"PUB a 1\r\nx\r\nPING\r\n"}, prompt},
		{"a NATS subscription", 4222, []string{"SUB a 1\r\n"}, prompt},
		{"an urgent subject", 4222, []string{"PUB alarm.fire 1\r\nx\r\n"}, urgent},
		{"AMQP", 5672, []string{"AMQP\x00\x00\x09\x01", amqpPublish, amqpBody}, confirm},
		{"Redis", 6379, []string{"*3\r\n$7\r\nPUBLISH\r\n$1\r\na\r\n$1\r\nx\r\n"}, confirm},
		{"TLS", 8883, []string{"\x17\x03\x03\x00\x02xx"}, prompt},
		{"unknown bytes", 9, []string{"hello"}, prompt},
	} {
		c := newClient(t, test.port)
		if test.port == 1883 {
			c = newMQTTClient(t)
		}
		var got stream.Delivery
		for _, part := range test.parts {
			got = c.send(part)
		}
		if got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, got, test.want)
		}
	}
}

func TestWindowDoesNotLimitASynchronousClient(t *testing.T) {
	for gap, want := range map[time.Duration]stream.Delivery{blockedGap - 1: blocked, blockedGap: confirm} {
		c := newMQTTClient(t)
		c.send(publish1)
		c.now += 10 * time.Second
		c.receive(puback)
		c.now += gap
		if got := c.send(publish1); got != want {
			t.Errorf("%v after the reply: %+v", gap, got)
		}
	}
}

func TestRolesNameRealMessages(t *testing.T) {
	registry := builtin.Registry()
	for protocol, messages := range roles {
		id, _ := registry.Lookup(protocol)
		for name := range messages {
			if !slices.Contains(registry.Protocol(id).MessageNames, name) {
				t.Errorf("%s has no message %s", protocol, name)
			}
		}
	}
}

// FuzzFlow checks that no bytes on any port wait beyond the longest setting.
func FuzzFlow(f *testing.F) {
	f.Add(uint16(1883), connect+publish1, alarm)
	f.Add(uint16(4222), "HPUB a b", " 12 13\r\n")
	f.Fuzz(func(t *testing.T, port uint16, first, second string) {
		c := newClient(t, port)
		c.flow.Watch(new(Repeats))
		for _, part := range []string{first, second} {
			if d := c.send(part); part != "" && (d.Wait > long.Wait || d.Kind == 0) {
				t.Fatalf("the delivery is %+v, want a kind, and a wait of at most %v", d, long.Wait)
			}
		}
	})
}
