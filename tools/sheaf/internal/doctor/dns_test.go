package doctor

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine/status"
)

var errDeadResolver error = &net.DNSError{Err: "i/o timeout", IsTimeout: true}

// resolverWith returns a resolver whose look-ups all have the given error.
func resolverWith(err error) func(context.Context, string, string) ([]netip.Addr, error) {
	return func(context.Context, string, string) ([]netip.Addr, error) { return nil, err }
}

func TestDeadResolverIsReportedIfNoDeviceGetsIn(t *testing.T) {
	adopted := []status.Steering{{Server: adoptedServer, Tunnel: true}}
	for name, test := range map[string]struct {
		steering []status.Steering
		peer     status.Peer
		err      error
		want     string
	}{
		"no answer":      {adopted, status.Peer{Up: true}, errDeadResolver, "warn"},
		"server failure": {adopted, status.Peer{Up: true}, &net.DNSError{Err: "server misbehaving"}, "warn"},
		"unknown name":   {adopted, status.Peer{Up: true}, &net.DNSError{IsNotFound: true}, "ok"},
		"former device":  {adopted, status.Peer{Up: true, Clients: []status.Client{{Age: status.Recent}}}, errDeadResolver, "warn"},
		"recent device":  {adopted, status.Peer{Up: true, Clients: []status.Client{{Age: status.Recent - 1}}}, errDeadResolver, "skip"},
		"logged in":      {adopted, status.Peer{Up: true, Clients: []status.Client{{Connected: true}}}, errDeadResolver, ""},
		"connected":      {adopted, status.Peer{Up: true, Split: &status.Split{Connections: 1}}, errDeadResolver, ""},
		"direct path":    {[]status.Steering{{Direct: 1}}, status.Peer{Up: true}, errDeadResolver, ""},
		"outage":         {adopted, status.Peer{}, errDeadResolver, ""},
		"no adoption":    {nil, status.Peer{Up: true}, errDeadResolver, ""},
	} {
		var out strings.Builder
		running := &status.Gateway{Steering: test.steering, Peers: []status.Peer{test.peer}}
		d := &doctor{host: &host{lookUp: resolverWith(test.err)}, out: &out, running: running}
		d.checkDNS(t.Context())
		if got, _, _ := strings.Cut(out.String(), " "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, &out, test.want)
		}
	}
}
