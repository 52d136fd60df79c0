package refusal

import (
	"net/netip"
	"slices"
	"testing"
)

// withServers must open whole in every later release.
const withServers = `{"version":1,"subnets":null,"servers":[{"address":"10.2.0.10:1883","from":["10.1.0.0/24"],"tls":true,"unencrypted":true}]}`

func TestServersOutlastARestart(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		want := []Server{{
			Address: netip.MustParseAddrPort("10.2.0.10:1883"), From: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")},
			HasTLS: true, HasUnencrypted: true,
		}}
		writeFile(t, path, withServers)
		for range 2 {
			g, err := open(path)
			if err != nil || !slices.EqualFunc(g.Servers(), want, Server.Equal) {
				t.Fatalf("the file has the servers %+v with error %v, want %+v", g.Servers(), err, want)
			}
			want = []Server{{Address: netip.MustParseAddrPort("[fd00::9]:443"), HasTLS: true}}
			g.SetServers(want)
			must(t, g.Save())
		}
	})
}

func TestInvalidServerIsRefused(t *testing.T) {
	for _, server := range []string{`{}`, `{"address":"10.2.0.10:0"}`, `{"address":"10.2.0.10:1","from":["fd01::/64"]}`, `{"address":"10.2.0.10:1","from":[""]}`} {
		if _, err := parseFile([]byte(`{"version":1,"servers":[` + server + `]}`)); err == nil {
			t.Errorf("the server %s is accepted, want an error", server)
		}
	}
}
