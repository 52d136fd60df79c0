//go:build !slim

package dissect

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/parsers/builtin"
	"sheaf/parsers/parsertest"
	"sheaf/pcap/pcaptest"
)

// samples has messages of each protocol, with their layers as format prints them.
var samples = []struct{ protocol, data, want string }{
	{"mqtt", "\x32\x0b\x00\x03a/b\x00\x0721.6\xc0\x00", "MQTT PUBLISH a/b, QoS 1, packet identifier 7 | body 21.6 | MQTT PINGREQ"},
	{"mqtt", "\x10\x17\x00\x04MQTT\x04\xc2\x00\x3c\x00\x01c\x00\x01u\x00\x05sesam", "MQTT CONNECT, client c"},
	{"amqp", "\x01\x00\x01\x00\x00\x00\x0b\x00\x3c\x00\x28\x00\x00\x01e\x01k\x00\xce" +
		"\x02\x00\x01\x00\x00\x00\x0e\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x04\x00\x00\xce" + "\x03\x00\x01\x00\x00\x00\x0421.6\xce",
		"AMQP basic.publish, channel 1, exchange e, routing-key k | AMQP content-header, channel 1 | AMQP content-body, channel 1 | body 21.6"},
	{"amqp10", "\x00\x00\x00\x13\x02\x00\x00\x01\x00\x53\x14\xc0\x02\x01\x4321.6", "AMQP10 transfer, channel 1 | body 21.6"},
	{"nats", "MSG a.b 9 4\r\n21.6\r\n", "NATS MSG a.b, subscription 9 | body 21.6"},
	{"redis", "*3\r\n$7\r\nPUBLISH\r\n$3\r\na.b\r\n$4\r\n21.6\r\n", "RESP PUBLISH a.b | body 21.6"},
	{"stomp", "SEND\ndestination:/q/a\n\n21.6\x00", "STOMP SEND /q/a | body 21.6"},
	{"coap", "\x40\x03\x00\x07\xb1a\x01b\xff21.6", "CoAP PUT a/b, message ID 7 | body 21.6"},
	{"zmtp", "\x01\x03a.b\x00\x0421.6", "ZMTP MESSAGE a.b | body 21.6"},
	{"kafka", "\x00\x00\x00\x0b\x00\x12\x00\x00\x00\x00\x00\x07\x00\x01c", "Kafka ApiVersions, correlation ID 7, client c"},
	{"mqttsn", "\x0b\x0c\x20\x00\x05\x00\x0721.6", "MQTT-SN PUBLISH, topic ID 5, QoS 1, message ID 7 | body 21.6"},
	{"mqtt-ws", "\x82\x87\x01\x01\x01\x01\x31\x04\x01\x00\x60\x33\x30", "WebSocket BINARY | MQTT PUBLISH a, QoS 0 | body 21"},
	{"websocket", "\x81\x0421.6", "WebSocket TEXT | body 21.6"},
	{"tls", "\x17\x03\x03\x00\x14" + strings.Repeat("x", 20), "TLS record application_data"},
}

func format(layers []Layer) string {
	var all []string
	for _, l := range layers {
		words := []string{l.Name, l.Summary, string(l.Topic)}
		if l.Name == Body || l.Name == Payload {
			words = append(words, string(l.Data))
		}
		text := strings.Join(slices.DeleteFunc(words, func(s string) bool { return s == "" }), " ")
		for _, f := range l.Fields {
			text += fmt.Sprintf(", %s %s", f.Name, f.Value)
		}
		all = append(all, text)
	}
	return strings.Join(all, " | ")
}

func size(layers []Layer) (n int) {
	for _, l := range layers {
		n += len(l.Data)
	}
	return n
}

func TestMessages(t *testing.T) {
	lacking := builtin.Registry().Names()[1:]
	for _, s := range samples {
		if got := format(Messages(s.protocol, []byte(s.data), nil)); got != s.want {
			t.Errorf("%s:\n got %s\nwant %s", s.protocol, got, s.want)
		}
		lacking = slices.DeleteFunc(lacking, func(name string) bool { return name == s.protocol })
	}
	if len(lacking) > 0 {
		t.Errorf("%v need a decoder and a sample", lacking)
	}
}

func TestMessagesThatCannotBeDecoded(t *testing.T) {
	for _, s := range []struct{ protocol, data, want string }{
		{"opaque", "abc", "payload abc"},
		{"mqtt", "\xc0\x00\x30\x7f\x00\x01a", "MQTT PINGREQ | MQTT (continues in a later packet)"},
		{"mqtt", "\x00\x00", "MQTT not decoded: "},
	} {
		if got := format(Messages(s.protocol, []byte(s.data), nil)); !strings.HasPrefix(got, s.want) {
			t.Errorf("%q: got %s, want %s", s.data, got, s.want)
		}
	}
}

func TestHintsChooseTheVersion(t *testing.T) {
	publish := []byte("\x30\x0a\x00\x01a\x02\x01\x0121.6") // In MQTT 5, the three bytes after the topic are properties.
	for body, want := range map[int]string{4: "21.6", 7: "\x02\x01\x0121.6"} {
		if got := Messages("mqtt", publish, []Hint{{"PUBLISH", body}}); string(got[1].Data) != want {
			t.Errorf("with a hint of %d bytes: %q", body, format(got))
		}
	}
}

func TestLayersAreBounded(t *testing.T) {
	for pings, last := range map[int]string{maxLayers: "MQTT", maxLayers + 1: Payload, 10_000: Payload} {
		got := Messages("mqtt", []byte(strings.Repeat("\xc0\x00", pings)), nil)
		if len(got) > maxLayers+1 || got[len(got)-1].Name != last || size(got) != 2*pings {
			t.Errorf("%d pings have %d layers with %d bytes", pings, len(got), size(got))
		}
	}
}

func TestHeaders(t *testing.T) {
	tcp := parsertest.TCPPacket(1883, "data")
	for want, packet := range map[string][]byte{
		"IPv4 TCP data": tcp,
		"IPv4 UDP data": parsertest.UDPPacket(53, "data"),
		"IPv4 TCP ":     tcp[:30],
		" text":         []byte("text"),
	} {
		layers, payload := Headers(packet)
		var names []string
		for _, l := range layers {
			names = append(names, l.Name)
		}
		if got := strings.Join(names, " ") + " " + string(payload); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// FuzzLayers checks that the layers of any bytes have as many bytes as those.
func FuzzLayers(f *testing.F) {
	for _, s := range samples {
		f.Add([]byte(s.data))
	}
	for packets := range slices.Chunk(pcaptest.Load(f, pcaptest.Own(f)+"/odd.pcap").Packets, 16) {
		f.Add(packets[0].Data[:min(len(packets[0].Data), 200)])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if layers, payload := Headers(data); size(layers)+len(payload) != len(data) {
			t.Errorf("the headers are %s", format(layers))
		}
		for protocol := range protocols {
			if IsWhole(protocol, data) && len(data) > 0 && Messages(protocol, data, nil)[0].Name == Payload {
				t.Errorf("%s has whole messages, but no layer", protocol)
			}
			if layers := Messages(protocol, data, nil); size(layers) != len(data) {
				t.Errorf("%s has the layers %s", protocol, format(layers))
			}
		}
	})
}
