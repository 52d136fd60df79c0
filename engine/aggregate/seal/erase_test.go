package seal

import (
	"bytes"
	"testing"
)

// Keys that are no longer needed are erased immediately instead of being left to the garbage collector. This
// covers handshake keys after the handshake, replaced candidates, and old generations after a KeyUpdate.
func TestUnusedKeysAreErased(t *testing.T) {
	made := func(n byte) *Keys {
		k, err := NewKeys(AES128GCM13, bytes.Repeat([]byte{n}, 32))
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	gone := func(what string, k *Keys, want bool) {
		t.Helper()
		if got := len(k.Material()) == 0; got != want {
			t.Errorf("%s: overwritten is %v", what, got)
		}
	}
	up, _ := connPair(t)
	o := &up.Out
	k := &o.keys
	handshakeKeys, spoilt, traffic := made(1), made(2), made(3)
	k.learn(stageHandshake, handshakeKeys, 0, false)
	k.use(o, stageHandshake, 0)
	k.learn(stageTraffic, spoilt, 0, false)
	k.learn(stageTraffic, traffic, 0, false)
	gone("a candidate that was replaced", spoilt, true)
	gone("the handshake's, in use", handshakeKeys, false)
	k.use(o, stageTraffic, 0)
	gone("the handshake's, behind it", handshakeKeys, true)
	gone("the traffic's", traffic, false)
	second, third := made(4), made(5)
	k.follow(o, second)
	gone("the generation before", traffic, false)
	k.follow(o, third)
	gone("the one before that", traffic, true)
	gone("the generation before", second, false)

	s := &Sealer{received: []receivedKey{{made(6).Suite(), made(6).Material(), stageTraffic}}, scratch: o.scratch}
	s.take(&reader{b: []byte{0}})
	taken := s.keys
	s.update(&reader{})
	middle := s.keys
	s.update(&reader{})
	gone("a sealer's first generation", taken, true)
	gone("a sealer's generation before", middle, true)
	gone("a sealer's, in use", s.keys, false)
}
