package doctor

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/host/hostnet"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

func TestNeighboursRouteIsNoLeftover(t *testing.T) {
	for _, mistake := range []string{"", "unknown = 1\n"} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		key, err := tunnel.LoadKey(filepath.Join(x.dir, "other"))
		clitest.Must(t, err)
		metric := int(engine.FallbackMetric(key.Fingerprint()))
		x.net.Routes = append(x.net.Routes,
			hostnet.Entry{Prefix: netip.MustParsePrefix("10.77.0.0/16"), IsFallback: true, Metric: metric},
			hostnet.Entry{Prefix: netip.MustParsePrefix("10.78.0.0/16"), IsFallback: true, Metric: metric + 1})
		x.wantFinding("fallback", "leftover unreachable route blocks 10.77.0.0/16")
		_, rest, _ := strings.Cut(x.config, "\n")
		clitest.WriteText(t, filepath.Join(x.dir, "second.toml"), "key = 'other'\n"+mistake+rest)
		x.wantFinding("fallback", "leftover unreachable route blocks 10.78.0.0/16")
	}
}
