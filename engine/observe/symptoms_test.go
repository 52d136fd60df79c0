package observe

import (
	"testing"
	"unicode"

	"sheaf/engine/status"
	"sheaf/tunnel"
)

// Restarts and new epochs are not clones. An instance that returns is one, and is reported once.
func TestProcessesWithDifferentKeysAreNoClones(t *testing.T) {
	var s Symptoms
	for _, hub := range []byte("abab") {
		s.SetKey(tunnel.Fingerprint{hub})
		if clones := s.Hello(0, [8]byte{hub}, string(hub), false); clones != nil {
			t.Fatalf("clones at %q", clones)
		}
	}
}

// Each letter is the Hello of an instance. The gateway has dialed those in upper case.
func TestClones(t *testing.T) {
	for instances, want := range map[string]int{
		"aaa": 0, "aabbcc": 0, "aba": 1, "ababab": 1, "abcdefgha": 1, "abcdefghia": 0,
		"ABABA": 0, "AbA": 1, "aBa": 1,
	} {
		var s Symptoms
		clones := 0
		for _, r := range instances {
			if s.Hello(0, [8]byte{byte(r)}, string(r), unicode.IsUpper(r)) != nil {
				clones++
			}
		}
		if got := s.Status(status.Recent - 1).Clones; clones != want || len(got) != 2*want || s.Status(status.Recent).Clones != nil {
			t.Errorf("%s: clones %d times, clones %q", instances, clones, got)
		}
	}
}
