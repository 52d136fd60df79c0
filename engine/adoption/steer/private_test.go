package steer

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/fleet/refusal"
)

var privateBroker = endpoint("10.9.0.10:1883")

const blocksBoth = "block:map[10.9.0.10:1883:[10.1.0.0/24 10.99.0.2/32]]"

// Block implements [Blocker].
func (h testHost) Block(sources map[netip.AddrPort][]netip.Prefix) error {
	h.site.note("block:%v", sources)
	return nil
}

type testMemory struct{ servers []refusal.Server }

func (m *testMemory) Servers() []refusal.Server           { return m.servers }
func (m *testMemory) SetServers(servers []refusal.Server) { m.servers = servers }

func runBlockingSite(t *testing.T, records []refusal.Server, test func(*testSite)) {
	runSite(t, nil, func(s *testSite) {
		s.Site.mu.Lock()
		s.cfg.Blocker = testHost{s}
		s.cfg.Memory = &testMemory{records}
		s.Site.mu.Unlock()
		test(s)
	})
}

func TestBlocksBeforeTheStart(t *testing.T) {
	lan := []netip.Prefix{prefix("10.1.0.0/24")}
	for _, test := range []struct {
		server  string
		hasKeys bool
		record  *refusal.Server
		want    string
	}{
		{server: "10.9.0.10:1883", want: "[10.99.0.2/32 10.1.0.0/24]"},
		{server: "100.64.0.1:1883", want: "[10.99.0.2/32 10.1.0.0/24]"},
		{server: "[fd00::9]:1883", want: "[fd01::/64]"},
		{server: "100.128.0.1:1883", want: "[]"},
		{server: "[2001:db8::9]:1883", want: "[]"},
		{server: "10.9.0.10:8883", want: "[]"},
		{server: "10.9.0.10:443", hasKeys: true, want: "[]"},
		{server: "10.9.0.10:443", record: &refusal.Server{From: lan}, want: "[10.1.0.0/24]"},
		{server: "10.9.0.10:443", record: &refusal.Server{From: lan, HasTLS: true}, want: "[]"},
		{server: "10.9.0.10:443", record: &refusal.Server{From: lan, HasTLS: true, HasUnencrypted: true}, want: "[10.1.0.0/24]"},
		{server: "10.9.0.10:8883", record: &refusal.Server{From: lan, HasUnencrypted: true}, want: "[10.1.0.0/24]"},
		{server: "10.9.0.10:1883", record: &refusal.Server{}, want: "[]"},
	} {
		server := endpoint(test.server)
		survey := newSurvey(server)
		survey.Servers[0].TLS = test.hasKeys
		survey.Subnets = append(survey.Subnets, prefix("fd01::/64"))
		var records []refusal.Server
		if test.record != nil {
			test.record.Address = server
			records = append(records, *test.record)
		}
		if got := fmt.Sprint(Blocks(survey, records)[server]); got != test.want {
			t.Errorf("%s with the keys %v and the record %+v: blocks %s, want %s", server, test.hasKeys, test.record, got, test.want)
		}
	}
}

func TestBlockLastsUntilTheServerIsGivenBack(t *testing.T) {
	runBlockingSite(t, nil, func(s *testSite) {
		survey := newSurvey(privateBroker)
		s.Configure(survey)
		s.want(sec, "rules:2 rules:2 "+blocksBoth)

		// The gateway ends no connections here, and would otherwise leave the tunnel in an outage.
		s.mu.Lock()
		s.link.Down = true
		s.mu.Unlock()
		s.want(time.Hour, "")

		survey.Blocked = func(netip.Prefix, netip.AddrPort) error { return errors.New("the firewall has changed") }
		s.Configure(survey)
		s.want(time.Minute, "rules:0")

		s.Configure(newSurvey())
		s.want(time.Hour, "block:map[]")
	})
}

func TestStopLeavesTheBlock(t *testing.T) {
	runBlockingSite(t, nil, func(s *testSite) {
		s.Configure(newSurvey(privateBroker))
		s.want(sec, "rules:2 rules:2 "+blocksBoth)
		s.stop()
		s.want(0, "rules:0")
	})
}

func TestServerThatIsNotSteeredIsNotBlocked(t *testing.T) {
	inLAN := endpoint("192.168.1.9:1883")
	runBlockingSite(t, []refusal.Server{{Address: inLAN, From: []netip.Prefix{prefix("10.1.0.0/24")}}}, func(s *testSite) {
		s.want(time.Minute, "") // The site does not know its servers yet.
		survey := newSurvey(privateBroker, inLAN)
		survey.Blocked = func(netip.Prefix, netip.AddrPort) error { return errors.New("the firewall lacks a rule") }
		s.Configure(survey)
		s.want(time.Minute, "block:map[]")
	})
}

func TestTrustedUplinkIsNotBlocked(t *testing.T) {
	runBlockingSite(t, nil, func(s *testSite) {
		s.cfg.TrustsUplink = true
		s.Configure(newSurvey(privateBroker))
		s.want(sec, "rules:2 rules:2 block:map[]")
	})
}

// An exemption skips the block too, so a program that connects during the stop would send its login directly.
func TestStopSparesNoNewSocketsOfABlockedServer(t *testing.T) {
	runBlockingSite(t, nil, func(s *testSite) {
		s.cfg.Exemptions = testHost{s}
		s.Configure(newSurvey(privateBroker))
		s.want(sec, "rules:2 rules:2 "+blocksBoth)
		s.Quiesce()
		s.want(2*stepInterval, "")
	})
}
