package health

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/fleet/settings"
	"sheaf/engine/lane/advice"
	"sheaf/engine/status"
)

func TestBoundsOfSavings(t *testing.T) {
	for name, c := range map[string]struct {
		plain, link uint64
		busiest     netip.AddrPort
		want        string
	}{
		"a byte less":          {minBytes, minBytes - 1, broker, "yes"},
		"the same":             {minBytes, minBytes, broker, "unknown too close"},
		"within the tolerance": {1e6, 1.1e6 - 1, broker, "unknown too close"},
		"past it":              {1e6, 1.1e6 + 1, broker, "no"},
		"no traffic of hosts":  {0, 1e6, broker, "unknown not enough"},
		"no server to name":    {1e6, 2e6, netip.AddrPort{}, "unknown not enough"},
	} {
		e := Savings{Plain: c.plain, Link: c.link, Length: time.Hour, Busiest: c.busiest}
		wantVerdicts(t, name, e.Judge(), c.want)
	}
}

func encryptedSavings(plain, link, encrypted, unbroken uint64) Savings {
	return Savings{
		Plain: plain, Link: link, Encrypted: encrypted, Length: time.Hour, Busiest: broker,
		Peer: "far", TLS: TLSServer{Ciphertext: advice.Ciphertext{Server: broker, Unbroken: unbroken}},
	}
}

func TestBoundsOfBlamingTLS(t *testing.T) {
	const blamed, mentioned, silent = "no TLS to 10.2.0.10:1883 is not decrypted", "yes .* decrypting TLS", `yes [^;]* \|`
	for name, c := range map[string]struct {
		evidence Savings
		want     string
	}{
		"saves less than half":  {encryptedSavings(2e5-1, 1e5, 5e4, 5e4), blamed},
		"saves half":            {encryptedSavings(2e5, 1e5, 5e4, 5e4), mentioned},
		"costs more":            {encryptedSavings(5e4, 1e5, 4e4, 4e4), blamed},
		"a quarter of the link": {encryptedSavings(11e4, 1e5, 25e3, 25e3), blamed},
		"less of the link":      {encryptedSavings(11e4, 1e5, 25e3-1, 5e4), silent},
		"enough bytes":          {encryptedSavings(2e4, 15e3, minBytes, minBytes), blamed},
		"too few bytes":         {encryptedSavings(2e4, 15e3, minBytes-1, minBytes), silent},
		"decrypted since":       {encryptedSavings(11e4, 1e5, 5e4, 0), silent},
	} {
		wantVerdicts(t, name, c.evidence.Judge(), c.want)
	}
}

func TestFixForTLS(t *testing.T) {
	const files, manual = " --certificate FILE --key FILE", `give the gateways the session keys.* \| $`
	const atHub, atSite = settings.RoleSite, settings.RoleHub
	for name, c := range map[string]struct {
		role   settings.Role
		change func(*TLSServer)
		want   string
	}{
		"hub":             {atHub, func(s *TLSServer) { s.IsHere = true }, `\| sudo sheaf set --site far adopt\+=10.2.0.10:1883` + files + "$"},
		"hub, adopted":    {atHub, func(s *TLSServer) { s.IsHere, s.Adopted = true, "b.example:1883" }, `\| sudo sheaf set --site far adopt\+=b.example:1883` + files + "$"},
		"hub with keys":   {atHub, func(s *TLSServer) { s.IsHere, s.HasKeys = true, true }, `status --verbose.* \| $`},
		"site":            {atSite, func(s *TLSServer) { s.IsRouted = true }, `on the hub.* adopt\+=10.2.0.10:1883` + files + ` \| $`},
		"site, adopted":   {atSite, func(*TLSServer) {}, `on the hub.* adopt\+=HOST:1883` + files + ` \| $`},
		"site's server":   {atSite, func(s *TLSServer) { s.IsHere = true }, manual},
		"at another site": {atHub, func(s *TLSServer) { s.IsHere, s.IsRouted = true, true }, manual},
		"no settings":     {settings.RoleNone, func(s *TLSServer) { s.IsHere = true }, manual},
	} {
		e := encryptedSavings(1e5, 1e5, 5e4, 5e4)
		e.Role = c.role
		c.change(&e.TLS)
		wantVerdicts(t, name, e.Judge(), "no .*"+c.want)
	}
}

func TestPassthroughIsNotToBeDecrypted(t *testing.T) {
	for link, want := range map[uint64]string{9e4: "yes .* passed through", 11e4: "unknown .* passed through", 11e4 + 1: "no .* passed through.*Other services"} {
		e := encryptedSavings(1e5, link, 8e4, 8e4)
		e.TLS.IsPassthrough = true
		wantVerdicts(t, want, e.Judge(), want)
	}
}

func TestWaysExplainALostSaving(t *testing.T) {
	atSite := status.WayCount{Way: status.WayAtSite, Devices: 5}
	detour := func(way status.Way, devices int, isIntended bool) status.WayCount {
		return status.WayCount{Way: way, Devices: devices, Why: "of a reason", Cure: "a cure", IsIntended: isIntended}
	}
	for name, c := range map[string]struct {
		other status.WayCount
		want  string
	}{
		"half":     {detour(status.WayEncrypted, 5, false), `yes .*; 5 devices are decrypted at the site; 5 devices are encrypted through the tunnel, because of a reason \(a cure\)`},
		"most":     {detour(status.WayAtHub, 6, false), `no 6 devices are decrypted at the hub, because of a reason; 5 devices are decrypted at the site \| a cure`},
		"intended": {detour(status.WayAtHub, 6, true), `yes .*; 6 devices are decrypted at the hub, because of a reason \|`},
		"direct":   {detour(status.WayDirect, 6, false), `yes .*; 6 devices are on the direct path, because of a reason \|`},
	} {
		e := Savings{Plain: 1e6, Link: 1e5, Length: time.Hour, Ways: []status.WayCount{atSite, c.other}}
		wantVerdicts(t, name, e.Judge(), c.want)
	}
}
