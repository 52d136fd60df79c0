package hold

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"sheaf/engine/config/topicfilter"
	"sheaf/engine/split/stream"
)

func withLength(size int, text string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(text)))[4-size:]) + text
}

// A published is a message with what its client sends before it.
type published struct {
	port           uint16
	login, message string
}

func viaAMQP(exchange, key string) published {
	method := "\x00\x3c\x00\x28\x00\x00" + withLength(1, exchange) + withLength(1, key) + "\x00"
	return published{5672, "AMQP\x00\x00\x09\x01", "\x01\x00\x01" + withLength(4, method) + "\xce"}
}

// viaAMQP10 attaches a link to an address, unless that is empty, and sends a transfer.
func viaAMQP10(address string) published { return viaLink("", address) }

// viaLink is like viaAMQP10, with the addresses of both ends.
func viaLink(source, target string) published {
	frame := func(descriptor byte, count int, fields string) string {
		body := "\x02\x00\x00\x00\x00\x53" + string(descriptor) + "\xc0" + withLength(1, string(byte(count))+fields)
		return string(binary.BigEndian.AppendUint32(nil, uint32(4+len(body)))) + body
	}
	terminus := func(descriptor byte, address string) string {
		if address == "" {
			return "\x00\x53" + string(descriptor) + "\x45"
		}
		return "\x00\x53" + string(descriptor) + "\xc0" + withLength(1, "\x01\xa1"+withLength(1, address))
	}
	attach := frame(0x12, 7, "\xa1\x01l\x43\x42\x40\x40"+terminus(0x28, source)+terminus(0x29, target))
	return published{5672, "AMQP\x00\x01\x00\x00" + attach, frame(0x14, 3, "\x43\x43\xa0\x01t")}
}

// afterSASL puts a client's login before a message of AMQP 1.0.
func afterSASL(m published) published {
	m.login = "AMQP\x03\x01\x00\x00\x00\x00\x00\x19\x02\x01\x00\x00\x00\x53\x41\xc0\x0c\x01\xa3\x09ANONYMOUS" + m.login
	return m
}

// viaAlias moves an MQTT 5 topic alias to a topic, behind a user property of the given size, and then uses the alias.
func viaAlias(topic string, size int) published {
	sized := func(text string) string { return string(binary.AppendUvarint(nil, uint64(len(text)))) + text }
	publish := func(topic, properties string) string {
		return "\x32" + sized(withLength(2, topic)+"\x00\x01"+sized(properties+"\x23\x00\x01")+"on")
	}
	const login = "\x10\x0e\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x01d"
	property := "\x26\x00\x00" + withLength(2, strings.Repeat("v", size-5))
	return published{1883, login + publish("earlier", "") + publish(topic, property), publish("", "")}
}

func viaSTOMP(destination string) published {
	return published{61613, "STOMP\n\n\x00", "SEND\ndestination:" + destination + "\n\non\x00"}
}

func viaRedis(channel string) published {
	return published{6379, "", fmt.Sprintf("*3\r\n$7\r\nPUBLISH\r\n$%d\r\n%s\r\n$1\r\nx\r\n", len(channel), channel)}
}

func viaNATS(subject string) published {
	return published{4222, "", "PUB " + subject + " r 1\r\nx\r\n"}
}

// viaKafka sends a Produce request with the given number of topics, of which only the first is there.
func viaKafka(version, topics byte, topic string) published {
	request := "\x00\x00\x00" + string(version) + "\x00\x00\x00\x01" + withLength(2, "plc")
	const acksAndTimeout = "\x00\x01\x00\x00\x75\x30"
	switch {
	case version >= 13:
		request += "\x00\x00" + acksAndTimeout + string(topics+1) + topic
	case version >= 9:
		request += "\x00\x00" + acksAndTimeout + string(topics+1) + string(binary.AppendUvarint(nil, uint64(len(topic)+1))) + topic
	default:
		request += "\xff\xff" + acksAndTimeout + "\x00\x00\x00" + string(topics) + withLength(2, topic)
	}
	return published{9092, "", withLength(4, request+strings.Repeat("\x00", 80))}
}

func viaZeroMQ(topic string) published {
	return published{5556, zeroMQGreeting + zeroMQCommand("READY", "Socket-Type", "DEALER"), "\x01" + withLength(1, topic) + "\x00\x02on"}
}

func TestUrgentTopicsOfEachProtocol(t *testing.T) {
	for _, test := range []struct {
		filter       string
		urgent, held []published
	}{
		{"alarm.#", []published{
			viaAMQP("amq.topic", "alarm.fire"), viaAMQP("", "alarm"), viaAMQP("a/b", "alarm.fire"), viaAMQP("alarm", ""),
			viaSTOMP("/topic/alarm.fire"), viaSTOMP("/exchange/amq.topic/alarm.a.b"), viaSTOMP("alarm.fire"),
			viaAMQP10("topic://alarm.fire"), viaAMQP10(""),
		}, []published{
			viaAMQP("amq.topic", "reading.alarm"), viaAMQP("alarm", "reading"), viaSTOMP("/topic/alarms.fire"), viaAMQP10("reading"), viaNATS("a/alarm"),
		}},
		{"#.fire", []published{viaAMQP("x", "a.b.fire"), viaAMQP("x", "fire")}, []published{viaAMQP("x", "a.fire.b")}},
		{"amq.topic/alarm.#", []published{viaAMQP("amq.topic", "alarm.a.b")}, []published{viaAMQP("other", "alarm.a")}},
		{"amq.topic/#", []published{viaAMQP("amq.topic", "reading")}, []published{viaAMQP("other", "reading")}},
		{"/topic/alarm.>", []published{viaSTOMP("/topic/alarm.fire")}, []published{viaSTOMP("/queue/alarm.fire")}},
		{"/topic/*", []published{viaSTOMP("/topic/fire")}, []published{viaSTOMP("/topic/a.b")}},
		{"alarm/#", []published{viaSTOMP("/topic/alarm/fire"), viaAMQP("x", "alarm/fire")}, []published{viaSTOMP("/topic/alarms")}},
		{"alarm/#", []published{viaAlias("alarm/fire", 71), viaAlias("alarm/fire", 5000)}, []published{viaAlias("level", 71)}},
		{"/topic/alarm:fire", []published{
			viaSTOMP(`/topic/alarm\cfire`), viaSTOMP("/topic/alarm:fire"), viaSTOMP(" /topic/alarm:fire "), viaAMQP10("/topic/alarm%3afire"),
		}, []published{viaSTOMP(`/topic/alarm\\cfire`), viaSTOMP(`/topic/alarm\`), viaAMQP10(`/topic/alarm\cfire`)}},
		{`a\c`, []published{viaSTOMP(`a\\c`), viaSTOMP(`a\c`)}, []published{viaSTOMP("a:")}},
		{"a\r\nb", []published{viaSTOMP(`a\r\nb`)}, []published{viaSTOMP(`a\n\rb`)}},
		{"alarm/#", []published{
			viaAMQP10("/exchanges/amq.topic/alarm%2Ffire"), viaAMQP10("/queues/alarm%2f"), viaSTOMP(`/topic/alarm%2Fa\cb`),
		}, []published{viaAMQP10("alarm%252Ffire"), viaAMQP10("alarm%2"), viaAMQP10("alarm%zz"), viaAMQP("x", "alarm%2Ffire")}},
		{"a%2Fb", []published{viaAMQP10("/queues/a%2Fb"), viaAMQP10("/queues/a%252Fb")}, []published{viaAMQP10("/queues/a/b")}},
		{"tür.*", []published{viaAMQP10("/exchanges/x/t%C3%BCr.1")}, []published{viaAMQP10("/exchanges/x/t%C3%BCr")}},
		{"alarm.>", []published{viaSTOMP("/topic/alarm"), viaAMQP10("topic://alarm")}, []published{viaSTOMP("/topic/alarms"), viaNATS("alarm")}},
		{"/topic/*.alarm.>", []published{viaSTOMP("/topic/a.alarm")}, []published{viaSTOMP("/topic/a"), viaSTOMP("/queue/a.alarm")}},
		{"alarms", []published{
			viaSTOMP("/queue/alarms,/queue/log"), viaAMQP10("log, alarms"), viaAMQP10("alarms::q1"), viaSTOMP(`plant\c\calarms`),
		}, []published{viaSTOMP("/queue/levels,/queue/log"), viaAMQP10("levels::q1"), viaAMQP10("alarms:q1")}},
		{"alarms", []published{
			viaLink("/queues/alarms", "receiver-link-7"), viaLink("producer", "alarms"), viaLink("alarms", ""), afterSASL(viaLink("producer", "")),
		}, []published{viaLink("/queues/levels", "receiver-link-7"), viaLink("levels", ""), afterSASL(viaLink("producer", "levels"))}},
		{"alarm:*", []published{viaRedis("alarm:fire:1")}, []published{viaRedis("reading:alarm:1")}},
		{"alarm.*", []published{viaRedis("alarm.a.b"), viaNATS("alarm.a")}, []published{viaNATS("alarm.a.b")}},
		{"h?llo", []published{viaRedis("hallo")}, []published{viaRedis("hllo"), viaNATS("hallo")}},
		{"alarm", []published{viaZeroMQ("alarms/1")}, []published{viaZeroMQ("alar"), viaNATS("alarms")}},
		{"alarms", []published{
			viaKafka(7, 1, "alarms"), viaKafka(12, 1, "alarms"), viaKafka(13, 1, "sixteen-byte-id."), viaKafka(7, 2, "levels"), viaKafka(12, 2, "levels"),
		}, []published{viaKafka(7, 1, "levels"), viaKafka(12, 1, "levels"), viaKafka(12, 1, strings.Repeat("x", 200))}},
	} {
		filters, err := topicfilter.Parse([]string{test.filter})
		if err != nil {
			t.Fatal(err)
		}
		for want, messages := range map[stream.Delivery][]published{urgent: test.urgent, confirm: test.held} {
			for _, m := range messages {
				if got := deliveryOf(t, m, filters); got != want {
					t.Errorf("%s and %q: %+v, want %+v", test.filter, m.login+m.message, got, want)
				}
			}
		}
	}
}

func TestUnknownTopicWaitsWithoutFilters(t *testing.T) {
	for _, m := range []published{viaAMQP10(""), viaKafka(13, 1, "sixteen-byte-id."), viaKafka(12, 2, "levels")} {
		if got := deliveryOf(t, m, nil); got != confirm {
			t.Errorf("%q: the delivery is %+v, want %+v", m.message, got, confirm)
		}
	}
}

func deliveryOf(t *testing.T, m published, filters []topicfilter.Filter) stream.Delivery {
	c := newClient(t, m.port)
	settings := c.flow.policy.settings
	settings.Urgent = filters
	c.flow.SetPolicy(NewPolicy(settings, c.flow.policy.registry))
	if m.login != "" {
		c.send(m.login)
	}
	return c.send(m.message)
}
