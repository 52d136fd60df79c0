package waycount

import (
	"slices"
	"testing"

	"sheaf/engine/status"
)

func TestSumJoinsEqualReasonsAndSortsByCost(t *testing.T) {
	got := Sum([]status.WayCount{
		{Way: status.WayDirect, Devices: 1},
		{Way: status.WayAtHub, Devices: 2, Why: "b"},
		{Way: status.WayAtHub, Devices: 4, Why: "a"},
		{Way: status.WayAtSite, Devices: 8},
		{Way: status.WayAtHub, Devices: 16, Why: "b"},
	})
	want := []status.WayCount{
		{Way: status.WayAtSite, Devices: 8},
		{Way: status.WayAtHub, Devices: 4, Why: "a"},
		{Way: status.WayAtHub, Devices: 18, Why: "b"},
		{Way: status.WayDirect, Devices: 1},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSavingIsLostOnlyIfMostDevicesTakeADetour(t *testing.T) {
	for detours, want := range map[int]bool{3: false, 4: true} {
		counts := []status.WayCount{
			{Way: status.WayWithoutTLS, Devices: 1},
			{Way: status.WayAtSite, Devices: 1},
			{Way: status.WayEncrypted, Devices: 1, IsIntended: true},
			{Way: status.WayAtHub, Devices: detours},
		}
		if got := HasLostSaving(counts); got != want {
			t.Errorf("with %d of %d devices on a detour: got %v", detours, 3+detours, got)
		}
	}
}
