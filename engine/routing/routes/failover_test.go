package routes

import (
	"testing"
	"time"
)

func TestBypassWaitsForAChangeOfEpochs(t *testing.T) {
	var h holdDown
	for _, step := range []struct {
		at       int64
		up, want bool
	}{{0, false, false}, {1, true, true}, {500, false, true}, {699, true, true}, {700, false, true}, {899, false, true}, {900, false, false}, {901, true, true}} {
		got, deadline := h.update(time.UnixMilli(step.at), step.up)
		if got != step.want || deadline.IsZero() != (got == step.up) {
			t.Errorf("%+v: got %v until %v", step, got, deadline)
		}
	}
}
