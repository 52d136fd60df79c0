//go:build slim

package adoptrelay

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/status"
)

func TestSlimHubSaysWhatItCannotDo(t *testing.T) {
	const own, other = "192.0.2.2:8883", "192.0.2.3:8883"
	address := netip.MustParseAddrPort(own).Addr()
	h := New(Config{
		Start:   &config.Config{TUN: new(config.TUN), Adoptions: []config.Adoption{{Server: own, Certificate: "crt", PrivateKey: "key"}}},
		Network: Network{Source: func(net.Addr) netip.Addr { return address }},
		IsOwn:   func(a netip.Addr) bool { return a == address },
		Log:     slog.New(slog.DiscardHandler),
	})
	if sent := fmt.Sprint(h.Assign(new(Site), []string{own, other}, 0)); sent != "[{"+own+" false}]" {
		t.Errorf("the site is sent %s", sent)
	}
	var s status.Gateway
	h.Report(&s)
	for i, want := range []string{"no TLS server", "cannot relay"} {
		if got := fmt.Sprint(s.Adopted[i].Faults); !strings.Contains(got, want) {
			t.Errorf("%s has the faults %s", s.Adopted[i].Server, got)
		}
	}
}
