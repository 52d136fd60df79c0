package localnet

import (
	"net/netip"
	"testing"

	"sheaf/engine/config"
)

func TestWhichBackendsTakeLocalClients(t *testing.T) {
	const server, sibling, to = "10.99.0.1:1883", "10.99.0.1:1884", "127.0.0.1:1883"
	servers := []string{server}
	mapped := map[string]string{server: to}
	upstream := []config.Upstream{{Servers: servers, To: to}}
	for name, test := range map[string]struct {
		cfg     config.Config
		table   Table
		isLocal bool
	}{
		"map":            {config.Config{Terminate: &config.Terminate{Map: mapped}}, TerminateTable, false},
		"map with local": {config.Config{Terminate: &config.Terminate{Map: mapped, Local: true}}, TerminateTable, true},
		"map with proxy": {config.Config{Terminate: &config.Terminate{Map: mapped, Proxy: true}}, TerminateTable, true},

		"TLS":            {config.Config{TLS: []config.TLS{{Servers: servers, To: to}}}, TLSTable, false},
		"TLS with local": {config.Config{TLS: []config.TLS{{Servers: servers, To: to, Local: true}}}, TLSTable, true},
		"TLS with proxy": {config.Config{TLS: []config.TLS{{Servers: servers, To: to, Proxy: true}}}, TLSTable, true},
		"TLS under a local [terminate]": {
			config.Config{TLS: []config.TLS{{Servers: servers, To: to}}, Terminate: &config.Terminate{Local: true}}, TLSTable, true,
		},

		"upstream": {config.Config{Upstreams: upstream}, UpstreamTable, false},
		"upstream with local": {
			config.Config{Upstreams: []config.Upstream{{Servers: servers, To: to, Local: true}}}, UpstreamTable, true,
		},
		"upstream under a local [terminate]": {
			config.Config{Upstreams: upstream, Terminate: &config.Terminate{Local: true}}, UpstreamTable, true,
		},
		"upstream, which gets no header from [terminate]": {
			config.Config{Upstreams: upstream, Terminate: &config.Terminate{Proxy: true}}, UpstreamTable, false,
		},
		"upstream with a header from [[tls]]": {
			config.Config{Upstreams: upstream, TLS: []config.TLS{{Servers: servers, Proxy: true}}}, UpstreamTable, true,
		},
		"upstream with a header for only some clients": {config.Config{
			Upstreams: []config.Upstream{{Servers: []string{server, sibling}, To: to}},
			TLS:       []config.TLS{{Servers: servers, Proxy: true}},
		}, UpstreamTable, false},
	} {
		got := BackendOf(&test.cfg, netip.MustParseAddrPort(server))
		if got.Address != to || got.Table != test.table || got.IsLocal != test.isLocal {
			t.Errorf("%s: the backend is %+v, want %s in %s, with IsLocal %t", name, got, to, test.table, test.isLocal)
		}
	}
}
