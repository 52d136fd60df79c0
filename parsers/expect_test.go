package parsers_test

import (
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/parsers/ip"
)

func TestExpect(t *testing.T) {
	const connect, connack = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00", "\x20\x02\x00\x00"
	for name, test := range map[string]struct {
		port        uint16
		requests    []string
		reply, want string
	}{
		"no request":                {11883, nil, connack, "opaque"},
		"a known request":           {11883, []string{connect}, connack, "mqtt"},
		"only the first one counts": {11883, []string{"hello", connect}, connack, "opaque"},
		"a reply that does not fit": {11883, []string{connect}, "SSH-2.0-x\r\n", "opaque"},
		"the port comes first":      {1883, []string{"hello"}, connack, "mqtt"},
	} {
		reg, key := builtin.Registry(), parsers.FlowKey{Proto: ip.TCP, SrcPort: test.port, DstPort: 50000}
		var st parsers.Stream
		for _, request := range test.requests {
			st.Expect(reg, &key, []byte(request))
		}
		st.ScanInner(reg, &key, []byte(test.reply), nil)
		if got := reg.Protocol(st.Protocol()).Name; got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
