package settings

import (
	"slices"
	"testing"
	"time"

	"sheaf/engine/config"
)

func serial(n uint32, profile config.Profile) *Document {
	return Encode(&config.Sites{Serial: n, Profile: profile}, nil)
}

// A run steps a machine in virtual time.
type run struct {
	machine
	now time.Time
}

// newTrial returns a machine that has begun to try settings over a link with the given round trip.
func newTrial(rtt time.Duration) *run {
	r := &run{machine{good: serial(0, "")}, time.Unix(0, 0)}
	r.step(r.now, observation{up: true, rtt: rtt})
	r.offer(r.now, "a", serial(1, ""))
	return r
}

// untilChange steps until the phase changes, and returns how long that took.
func (r *run) untilChange(o observation) time.Duration {
	start := r.now
	for before := r.phase; r.phase == before; r.step(r.now, o) {
		r.now = r.now.Add(time.Second)
	}
	return r.now.Sub(start)
}

func TestTrialLastsAsThePathNeeds(t *testing.T) {
	for _, test := range []struct {
		rtt      time.Duration
		answered bool
		want     time.Duration
	}{
		{40 * time.Millisecond, false, 31 * time.Second},
		{40 * time.Millisecond, true, 124 * time.Second},
		{10 * time.Second, false, 270 * time.Second},
		{10 * time.Second, true, 18 * time.Minute},
		{0, false, 270 * time.Second},
	} {
		r := newTrial(test.rtt)
		got := r.untilChange(observation{answered: test.answered, failure: "why"})
		if got != test.want || r.phase != phaseFellBack || r.why != "why" || r.inUse().ID() != serial(0, "").ID() {
			t.Errorf("%+v: phase %d after %v", test, r.phase, got)
		}
	}
}

func TestPausesBetweenTrials(t *testing.T) {
	const s, m, h = time.Second, time.Minute, time.Hour
	for up, want := range map[bool][]time.Duration{
		true:  {5 * m, 20 * m, 80 * m, 320 * m, 1280 * m, 24 * h, 24 * h},
		false: {216 * s, 432 * s, 864 * s, 1728 * s, 3456 * s, h, h},
	} {
		r := newTrial(time.Second)
		var got []time.Duration
		for range want {
			r.untilChange(observation{})
			got = append(got, r.untilChange(observation{up: up}))
		}
		if !slices.Equal(got, want) {
			t.Errorf("with the previous settings working: %v, the pauses are %v", up, got)
		}
		r.untilChange(observation{up: true})
		if r.phase != phaseCurrent || r.next != nil || r.good.ID() != serial(1, "").ID() {
			t.Errorf("the settings were not confirmed: %+v", r.machine)
		}
	}
}

func TestOnlyTheSourceOrAHigherSerialChangesSettings(t *testing.T) {
	var r run
	for i, step := range []struct {
		hub  string
		d    *Document
		want bool
	}{
		{"a", serial(5, ""), true},
		{"b", serial(5, "metered"), false},
		{"b", serial(4, ""), false},
		{"b", serial(6, ""), true},
		{"a", serial(5, ""), false},
		{"b", serial(1, ""), true}, // An operator reverts a change.
		{"a", serial(1, ""), true},
		{"b", serial(1, "metered"), false},
		{"a", serial(1, "metered"), true},
	} {
		if got := r.offer(r.now, step.hub, step.d); got != step.want || got != (r.inUse().ID() == step.d.ID()) {
			t.Errorf("step %d: accepted: %v", i, got)
		}
		r.step(r.now, observation{up: true})
	}
}

func TestRevertEndsAFailure(t *testing.T) {
	r := newTrial(time.Second)
	r.untilChange(observation{failure: "why"})
	r.offer(r.now, "a", serial(1, ""))
	if r.phase != phaseFellBack {
		t.Error("the same settings are tried again at once")
	}
	r.offer(r.now, "a", serial(0, ""))
	if r.phase != phaseCurrent || r.next != nil || r.why != "" {
		t.Errorf("the machine is %+v, want the phase current, without next settings or a reason", r.machine)
	}
}
