package settings

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	_ "sheaf/internal/testbed/testenv"
)

func adopting(servers ...string) *config.Sites {
	s := &config.Sites{Adopt: config.Strings{"b.test:1883"}, AdoptedFrom: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}}
	for _, text := range servers {
		s.Adopted = append(s.Adopted, config.AdoptedServer{Server: netip.MustParseAddrPort(text), TLS: strings.HasSuffix(text, "8883")})
	}
	return s
}

func TestAdoptedServersInADocument(t *testing.T) {
	fleet := &config.Sites{Protocols: []string{"mqtt@1"}}
	d := Encode(fleet, adopting("[2001:db8::1]:8883", "192.0.2.1:1883", "192.0.2.1:1883"))
	const want = `{"version":1,"protocols":["mqtt@1"],` +
		`"adopt":{"servers":[{"server":"192.0.2.1:1883"},{"server":"[2001:db8::1]:8883","tls":true}],"from":["10.1.0.0/24"]}}`
	if string(d.text) != want {
		t.Errorf("the document is\n%s, want\n%s", d.text, want)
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
		if _, err := encode(excess).decode(); err == nil {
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

// A steeringGateway records the servers and subnets that it was last told to steer.
type steeringGateway struct {
	hublessGateway
	steered string
}

func (g *steeringGateway) Adopt(cfg *config.Config, _ []config.Peer, _ Host) string {
	var servers []netip.AddrPort
	for _, a := range cfg.Adopted {
		servers = append(servers, a.Server)
	}
	g.steered = fmt.Sprint(servers, cfg.AdoptedFrom)
	return ""
}

func TestOnlyConfirmedSettingsAdoptMoreDevices(t *testing.T) {
	const a, b, lan, wider, other = "192.0.2.1:1883", "192.0.2.2:1883", "10.1.0.0/24", "10.1.0.0/23", "10.2.0.0/24"
	type adoption struct{ servers, subnets []string }
	g := new(steeringGateway)
	s := must(openSite(t.TempDir()))
	s.Start(g)
	for _, step := range []struct {
		name             string
		offered, onTrial adoption
	}{
		{"the first server waits", adoption{[]string{a}, []string{lan}}, adoption{}},
		{"a second server waits", adoption{[]string{a, b}, []string{lan}}, adoption{[]string{a}, []string{lan}}},
		{"a server is given back at once", adoption{[]string{b}, []string{lan}}, adoption{[]string{b}, []string{lan}}},
		{"a second subnet waits", adoption{[]string{b}, []string{lan, other}}, adoption{[]string{b}, []string{lan}}},
		{"a widened subnet keeps its devices", adoption{[]string{b}, []string{wider}}, adoption{[]string{b}, []string{wider}}},
	} {
		expect := func(when string, want adoption) {
			s.step(time.Now())
			if g.steered != fmt.Sprint(want.servers, want.subnets) {
				t.Errorf("%s: %s the trial, the site steers %s, want %v", step.name, when, g.steered, want)
			}
		}
		table := adopting(step.offered.servers...)
		table.AdoptedFrom = nil
		for _, subnet := range step.offered.subnets {
			table.AdoptedFrom = append(table.AdoptedFrom, netip.MustParsePrefix(subnet))
		}
		s.machine.offer(time.Now(), "hub", Encode(nil, table))
		expect("during", step.onTrial)
		s.machine.step(time.Now(), observation{up: true})
		expect("after", step.offered)
	}
}

// An adoptingGateway has rules that follow its settings only when the test says so.
type adoptingGateway struct {
	hublessGateway
	isAdopting bool
}

func (g *adoptingGateway) IsAdopting() bool { return g.isAdopting }

func TestSettingsAreCurrentOnlyWithTheirRules(t *testing.T) {
	g := new(adoptingGateway)
	dir := t.TempDir()
	s := must(openSite(dir))
	s.Start(g)
	expect := func(when string, isAdopting bool, want status.SettingsState) {
		t.Helper()
		g.isAdopting = isAdopting
		s.step(time.Now())
		if got := s.Status().State; got != want {
			t.Errorf("%s, the settings are %s, want %s", when, got, want)
		}
	}

	for _, table := range []*config.Sites{adopting("192.0.2.1:1883"), adopting("192.0.2.2:1883")} {
		s.machine.offer(time.Now(), "hub", Encode(nil, table))
		expect("during the trial", false, status.SettingsTrying)
		s.machine.step(time.Now(), observation{up: true})
		expect("before the rules", true, status.SettingsTrying)
		expect("with the rules", false, status.SettingsCurrent)
		expect("while the rules change for another reason", true, status.SettingsCurrent)
	}

	s = must(openSite(dir))
	s.Start(g)
	expect("after a restart", true, status.SettingsCurrent)
}

func TestSiteThatAwaitsItsRulesHasItsPorts(t *testing.T) {
	d := hubDocument("protocols = ['mqtt@11883']")
	for why, want := range map[string]Coverage{"": {Unsettled: true}, whyAwaitingRules: {Clients: true, Servers: true}} {
		var hub, site Link
		wake := func() {}
		new(Rollout).Offer(&hub, d)
		site.follow(wake, report{id: d.id, phase: phaseTrying, why: why})
		hub.Begin(wake)
		site.Begin(wake)
		carry(t, &site, &hub)
		wantState(t, &hub, status.SettingsTrying)
		if got := hub.Coverage(); got != want {
			t.Errorf("with the reason %q, the hub assumes %+v, want %+v", why, got, want)
		}
	}
}
