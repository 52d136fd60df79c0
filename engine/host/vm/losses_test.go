package vm

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
)

func TestLossesStopBeingRecent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		totals := newTotals()
		for _, tt := range []struct {
			at    time.Duration
			count uint64
			want  string
		}{{0, 0, ""}, {0, 2, "VLAN"}, {status.Recent - 1, 2, "VLAN"}, {status.Recent, 2, ""}, {time.Hour, 3, "VLAN"}} {
			time.Sleep(time.Until(totals.start.Add(tt.at)))
			if got := totals.recentLosses("m1", map[string]uint64{"VLAN": tt.count}); strings.Join(got, " ") != tt.want {
				t.Errorf("%+v: the recent losses are %q, want %q", tt, got, tt.want)
			}
		}
	})
}
