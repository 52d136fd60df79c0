package parsertest

import (
	"math/rand/v2"
	"testing"

	"sheaf/parsers"
)

// Probes is a table of payloads and the result that a protocol's probe should give for each.
type Probes[B Text] []struct {
	Name    string
	Payload B
	Want    parsers.Confidence
}

// Check checks that probe gives the expected result for each payload.
func (probes Probes[B]) Check(t TB, probe func([]byte) parsers.Confidence) {
	t.Helper()
	for _, tt := range probes {
		if got := probe([]byte(tt.Payload)); got != tt.Want {
			t.Errorf("%s: %d, want %d", tt.Name, got, tt.Want)
		}
	}
}

// ProbeRandom checks that probe rates none of n random payloads Strong. If disguise is not nil, it edits every
// second payload to resemble the protocol. i is the index of the payload.
func ProbeRandom(t *testing.T, n int, probe func([]byte) parsers.Confidence, disguise func(i int, b []byte)) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{1})
	b := make([]byte, 64)
	for i := range n {
		if _, err := random.Read(b); err != nil {
			t.Fatal(err)
		}
		if disguise != nil && i%2 == 0 {
			disguise(i, b)
		}
		if probe(b) == parsers.Strong {
			t.Fatalf("%x is taken for the protocol", b)
		}
	}
}
