package lanecore

import (
	"testing"

	"sheaf/tunnel"
)

func TestStallAllowsForABacklog(t *testing.T) {
	const never = 10 * stallChecks * busyDiscount
	for path, want := range map[tunnel.Path]int{
		{}:                stallChecks,
		{InFlight: 1}:     stallChecks * busyDiscount,
		{Receiving: true}: stallChecks * busyDiscount,
		{Repairing: true}: never,
	} {
		var timer StallTimer
		checks := 1
		for checks < never && !timer.Check(0, path) {
			checks++
		}
		if checks != want {
			t.Errorf("%+v: a stall takes %d checks, want %d", path, checks, want)
		}
	}
}
