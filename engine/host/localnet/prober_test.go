package localnet

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"sheaf/engine/config"
	"sheaf/internal/base/system"
)

func TestProbeTriesAnotherPort(t *testing.T) {
	own, server := netip.MustParseAddr("10.99.0.1"), netip.MustParseAddrPort("10.2.0.10:1883")
	for taken, want := range map[int]error{portAttempts - 1: system.ECONNREFUSED, portAttempts: system.EADDRINUSE} {
		var p Prober
		var sources []netip.AddrPort
		err := p.Run(t.Context(), &config.Config{Split: new(config.Split)}, func(_ context.Context, source, _ netip.AddrPort) error {
			if !p.IsSource(source) || p.IsSource(netip.AddrPortFrom(own.Next(), source.Port())) {
				t.Errorf("%v is not the only source", source)
			}
			sources = append(sources, source)
			if len(sources) <= taken {
				return system.EADDRINUSE
			}
			return system.ECONNREFUSED
		}, own, server)
		if !errors.Is(err, want) || len(sources) != portAttempts || p.IsSource(sources[0]) {
			t.Errorf("with %d ports taken: %v from %v", taken, err, sources)
		}
	}
}
