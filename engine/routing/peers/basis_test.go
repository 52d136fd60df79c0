package peers

import (
	"net/netip"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
)

func TestWhichAdoptionsOutdateTheTraffic(t *testing.T) {
	// Each letter stands for an address, and is a capital if the hub has the server's certificate.
	adopting := func(letters string) *basis {
		var table config.Sites
		for _, letter := range []byte(letters) {
			server := netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, letter % 32}), 8883)
			table.Adopted = append(table.Adopted, config.AdoptedServer{Server: server, TLS: letter < 'a'})
		}
		return basisOf(sitekeys.Overlay(nil, &table))
	}
	for name, c := range map[string]struct {
		before, after string
		want          bool
	}{
		"unchanged":                     {"Ab", "Ab", false},
		"other addresses":               {"Ab", "cDE", false},
		"a certificate is added":        {"a", "A", true},
		"a second certificate is added": {"Abc", "ABc", true},
		"a certificate is removed":      {"A", "a", true},
		"adopted with a certificate":    {"", "A", true},
	} {
		if got := adopting(c.after).outdates(adopting(c.before)); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
