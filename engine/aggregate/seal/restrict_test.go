package seal_test

import (
	"testing"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
)

func TestOlderPeerGetsOnlyItsSuites(t *testing.T) {
	released := map[seal.Suite]bool{
		0x1301: true, 0x1302: true, 0x1303: true, 0xC02B: true, 0xC02C: true, 0xC02F: true, 0xC030: true, 0xCCA8: true, 0xCCA9: true,
	}
	for _, suite := range seal.Suites() {
		r := newRecording(suite, sealtest.Server)
		lane := r.lane()
		lane.Table.RestrictSuites(true)
		sent, s := r.play(t, lane, 1, r.segments), &lane.Stats
		reported := s.Suites[suite] == 1 && s.Carried[seal.CarriedSuite] > 0
		if want := released[suite]; (len(sent) > 0) != want || (s.Records > 0) != want || reported == want {
			t.Errorf("%v: sent %d bytes of secrets, %+v", suite, len(sent), s)
		}
	}
}

// A connection can outlive a downgrade of the peer, and the upgrade that follows.
func TestPeerChangesItsVersion(t *testing.T) {
	for _, suite := range []seal.Suite{0x1305, 0x009C} {
		r := newRecording(suite, sealtest.Server)
		lane := r.lane()
		r.play(t, lane, 1, r.segments)
		for _, older := range []bool{true, false} {
			lane.Table.RestrictSuites(older)
			lane.Begin()
			r.Data(sealtest.Server, []byte("more"))
			sent := r.play(t, lane, 1, r.Segments(false, false))
			if (len(sent) == 0) != older || (lane.Stats.Records == 0) != older {
				t.Errorf("%v, older peer %v: sent %d bytes of secrets, %+v", suite, older, len(sent), lane.Stats)
			}
		}
	}
}
