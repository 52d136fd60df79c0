package binding

import (
	"slices"
	"strings"
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/ip"
)

func TestAdd(t *testing.T) {
	for _, test := range []struct{ list, more, want string }{
		{"auto@1", "MQTT@02", "auto@1 mqtt@2"},
		{"mqtt@1 nats@2", "mqtt@1", "mqtt@1 nats@2"},
		{"auto@1 nats@2", "mqtt@1 mqtt@2", "mqtt@1 mqtt@2"},
		{"mqtt@1", "mqttsn@1", "mqtt@1 mqttsn@1"},
		{"mqtt@1 mqttsn@1", "opaque@1", "opaque@1"},
	} {
		if got := strings.Join(Add(strings.Fields(test.list), strings.Fields(test.more)...), " "); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestMerge(t *testing.T) {
	for _, test := range []struct {
		hub, own, want string
		overruled      bool
	}{
		{"mqtt@1", "nats@2", "mqtt", false},
		{"mqtt@1", "mqtt@1", "mqtt", false},
		{"mqtt@1", "auto@1", "mqtt", false},
		{"mqtt@1", "coap@1", "mqtt", false},
		{"opaque@1", "auto@1", "opaque", false},
		{"auto@1", "nats@1", "nats", false},
		{"auto@1", "opaque@1", "opaque", true},
		{"mqtt@1", "nats@1", "nats", true},
	} {
		list, overruled := Merge([]string{test.hub}, []string{test.own})
		registry, err := Registry(list)
		if err != nil || registry.Bound(1) != test.want || overruled != test.overruled || !slices.Contains(list, test.own) {
			t.Errorf("%+v: got %q, %v, %v", test, list, overruled, err)
		}
	}
}

func TestApplyReplacesAllOrNothing(t *testing.T) {
	registry, _ := Registry([]string{"mqtt@1", "opaque@1883"})
	if err := Apply(registry, []string{"auto@2", "mqqt@3"}); err == nil || !registry.IsServerPort(1) || registry.IsServerPort(2) {
		t.Errorf("an invalid list gives %v and the ports %v", err, registry.ServerPorts())
	}
	if err := Apply(registry, []string{"auto@2"}); err != nil || registry.IsServerPort(1) || !registry.IsServerPort(2) || !registry.IsServerPort(1883) {
		t.Errorf("a valid list gives %v and the ports %v", err, registry.ServerPorts())
	}
}

func TestAutoLeavesOutWellKnownTCPPorts(t *testing.T) {
	if got := Auto([]uint16{1883, 31883, 8883, 1884, 31883}); !slices.Equal(got, []string{"auto@31883", "auto@1884"}) {
		t.Errorf("got %q", got)
	}
}

// A broker's first reply is often too short to be recognised on a port without a binding.
func TestAutoRecognisesTheFirstBytes(t *testing.T) {
	registry, _ := Registry([]string{"auto@31883"})
	for first, want := range map[string]string{
		"\x20\x02\x00\x00":                              "mqtt",
		"\x20\x03\x00\x00\x00":                          "mqtt",
		"\x30\x05\x00\x01t21":                           "mqtt",
		"INFO {\"server_id\":\"a\"}\r\n":                "nats",
		"*3\r\n$7\r\nPUBLISH\r\n$1\r\nt\r\n$1\r\n1\r\n": "redis",
		":1\r\n":              "redis",
		"SSH-2.0-OpenSSH\r\n": "opaque",
	} {
		var stream parsers.Stream
		stream.ScanInner(registry, &parsers.FlowKey{Proto: ip.TCP, SrcPort: 31883, DstPort: 40000}, []byte(first), nil)
		if got := registry.Name(stream.Protocol()); got != want {
			t.Errorf("%q is taken for %s, want %s", first, got, want)
		}
	}
}

func TestUDPProtocol(t *testing.T) {
	for _, c := range []struct {
		list []string
		port uint16
		want string
	}{
		{nil, 5683, "coap"}, {nil, 1884, "mqttsn"}, {nil, 1883, ""}, {nil, 22, ""},
		{[]string{"auto@5683"}, 5683, "coap"}, {[]string{"auto@10000"}, 10000, ""},
		{[]string{"mqtt@1884"}, 1884, ""}, {[]string{"mqtt@1884", "mqttsn@1884"}, 1884, "mqttsn"},
		{[]string{"mqttsn@1883"}, 1883, "mqttsn"}, {[]string{"coap@7", "opaque@7"}, 7, ""},
	} {
		if got := UDPProtocol(c.list, c.port); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
