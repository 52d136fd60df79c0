package verdict

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine/internal/monitor"
	"sheaf/engine/status"
)

// A failure is blamed on one client's path only if the same server has accepted a later connection.
func TestOnlyTheSameServerExcusesAFailure(t *testing.T) {
	const failedAt = time.Minute
	for name, c := range map[string]struct {
		server  netip.AddrPort
		result  monitor.Result
		at      time.Duration
		excuses bool
	}{
		"later":           {broker, monitor.Connected, failedAt + 1, true},
		"at that time":    {broker, monitor.Connected, failedAt, false},
		"earlier":         {broker, monitor.Connected, failedAt - 1, false},
		"still pending":   {broker, monitor.Pending, failedAt + 1, false},
		"another port":    {netip.AddrPortFrom(broker.Addr(), 22), monitor.Connected, failedAt + 1, false},
		"another address": {netip.AddrPortFrom(broker.Addr().Next(), broker.Port()), monitor.Connected, failedAt + 1, false},
		"a ping":          {netip.AddrPortFrom(broker.Addr(), 0), monitor.Connected, failedAt + 1, false},
	} {
		other := attempt(device.Addr().Next(), c.result, c.at)
		other.Server = c.server
		got := Reachability{Attempts: []monitor.Attempt{attempt(device.Addr(), monitor.Refused, failedAt), other}}.Judge()
		if len(got) != 1 || got[0].Answer != status.AnswerNo || strings.Contains(got[0].Text, "although") != c.excuses {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
