package verdict

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/internal/monitor"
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
		e := Savings{Reading: monitor.Reading{Plain: c.plain, Link: c.link}, Length: time.Hour, Busiest: c.busiest}
		wantVerdicts(t, name, e.Judge(), c.want)
	}
}
