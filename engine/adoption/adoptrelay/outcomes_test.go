package adoptrelay

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/system"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
)

func TestFullHubNamesItsLimit(t *testing.T) {
	server := netip.MustParseAddrPort("192.0.2.3:8883")
	for err, want := range map[error]string{
		tlsproxy.ErrUpstreamLimit: "memory limit", netstack.ErrFull: "memory limit", syscall.EMFILE: "LimitNOFILE", system.EADDRNOTAVAIL: "no free port",
	} {
		synctest.Test(t, func(t *testing.T) {
			e := &entry{targets: []*target{{server: server}}}
			if first, second := e.outcomes.count(server, err), e.outcomes.count(server, err); first == nil || second != nil {
				t.Errorf("the log gets %v and %v", first, second)
			}
			_ = e.outcomes.count(server, nil)
			time.Sleep(status.Recent - 1)
			if s := e.status(); !strings.Contains(s.LimitFault, want) || len(s.Faults) != 1 {
				t.Errorf("after %v, the status is %+v", err, s)
			}
			time.Sleep(time.Nanosecond)
			if faults := e.status().Faults; faults != nil {
				t.Errorf("the faults %q stay", faults)
			}
		})
	}
}
