package doctor

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
)

func TestEndpointName(t *testing.T) {
	for _, test := range []struct{ answer, gatewaySays, want string }{
		{"192.0.2.3", "", ""},
		{"10.99.0.1", "", "warn  peer           second: its name gw.test resolves to 10.99.0.1"},
		{"fd99::1", "", "resolves to fd99::1"},
		{"192.0.2.3", "its own view", "second: its own view"},
		{"", "", "warn  DNS            this host cannot look up the name of second"},
	} {
		var out strings.Builder
		d := &doctor{out: &out, cfg: new(engine.Config), running: &engine.Status{Peers: []status.Peer{
			{Name: "hub", Endpoint: "192.0.2.2:4747", Remote: "192.0.2.2:4747", Allowed: []string{"10.99.0.1/32", "fd99::/64"}},
			{Name: "second", Endpoint: "gw.test:4747", EndpointFault: test.gatewaySays},
		}}}
		d.checkEndpointName(&engine.Peer{Name: "second", Endpoint: "gw.test:4747"}, &d.running.Peers[1], func() ([]netip.Addr, error) {
			if test.answer == "" {
				return nil, errors.New("no such host")
			}
			return []netip.Addr{netip.MustParseAddr(test.answer)}, nil
		})
		if got := out.String(); !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
