package settings

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/config"
)

func adopting(servers ...string) *config.Sites {
	s := &config.Sites{Adopt: config.Strings{"b.test:1883"}, AdoptedFrom: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}}
	for _, text := range servers {
		s.Adopted = append(s.Adopted, config.AdoptedServer{Server: netip.MustParseAddrPort(text), TLS: strings.HasSuffix(text, "8883")})
	}
	return s
}

func TestOlderSitesGetNoAdoptedServers(t *testing.T) {
	fleet := &config.Sites{Protocols: []string{"mqtt@1"}}
	d := Encode(fleet, adopting("[2001:db8::1]:8883", "192.0.2.1:1883", "192.0.2.1:1883"))
	for version, want := range map[uint8]string{
		8: `{"version":1} [protocols adopt]`,
		9: `{"version":1,"protocols":["mqtt@1"]} [adopt]`,
		10: `{"version":1,"protocols":["mqtt@1"],"adopt":{"servers":[{"server":"192.0.2.1:1883"},{"server":"[2001:db8::1]:8883","tls":true}],` +
			`"from":["10.1.0.0/24"]}} []`,
	} {
		older, unsupported := d.forVersion(version)
		if got := fmt.Sprint(string(older.text), " ", unsupported); got != want {
			t.Errorf("version %d gets\n%s, want\n%s", version, got, want)
		}
	}
	if again := Encode(must(d.decode()), nil); again.ID() != d.ID() {
		t.Errorf("decoding and encoding gives %s", again.text)
	}
	if none := Encode(nil, adopting()); none.ID() != withdrawal.ID() {
		t.Errorf("a name without addresses gives %s", none.text)
	}
}

func TestAdoptedServersAreBounded(t *testing.T) {
	s := new(config.Sites)
	for i := range byte(MaxAdopted + 1) {
		a := netip.AddrFrom4([4]byte{192, 0, 2, i})
		s.Adopted = append(s.Adopted, config.AdoptedServer{Server: netip.AddrPortFrom(a, 1883)})
		s.AdoptedFrom = append(s.AdoptedFrom, netip.PrefixFrom(a, 32))
	}
	sent := must(Encode(nil, s).decode())
	if len(sent.Adopted) != MaxAdopted || len(sent.AdoptedFrom) != MaxAdoptedFrom {
		t.Errorf("the hub sends %d servers and %d subnets", len(sent.Adopted), len(sent.AdoptedFrom))
	}
	for _, excess := range []*config.Sites{{Adopted: s.Adopted}, {AdoptedFrom: s.AdoptedFrom}} {
		if _, err := encode(excess, 10).decode(); err == nil {
			t.Errorf("a site accepts %d servers and %d subnets", len(excess.Adopted), len(excess.AdoptedFrom))
		}
	}
}

func TestSiteCanDeclineAdoption(t *testing.T) {
	hub := adopting("192.0.2.1:1883")
	for own, declines := range map[string]bool{"": false, "adopt = true\n": false, "adopt = false\n": true} {
		m := merge(siteConfig(own, ""), hub, Host{HasStack: true})
		if declines != (m.Adopted == nil) || declines != slices.Contains(m.kept.Names(), "adopt") {
			t.Errorf("%q adopts %v and keeps %q", own, m.Adopted, m.kept.Names())
		}
		if m := merge(siteConfig(own, ""), adopting(), Host{HasStack: true}); m.kept != 0 {
			t.Errorf("%q keeps %q although the hub adopts nothing", own, m.kept.Names())
		}
	}
}
