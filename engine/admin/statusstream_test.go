package admin

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	"sheaf/engine/status"
)

func TestStatusIsWrittenPeerByPeer(t *testing.T) {
	for _, peers := range [][]status.Peer{{}, {{Name: "a"}}, {{Name: "a"}, {Name: `"}]`}}} {
		var out bytes.Buffer
		err := writeStatus(&out, status.Gateway{Fingerprint: "f"}, func(yield func(status.Peer) bool) {
			for _, p := range peers {
				before := out.Len()
				if !yield(p) || out.Len() == before {
					t.Fatalf("%s was not written at once", p.Name)
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}

		var got status.Gateway
		err = json.Unmarshal(out.Bytes(), &got)
		if err != nil || !reflect.DeepEqual(got, status.Gateway{Fingerprint: "f", Peers: peers}) {
			t.Errorf("parsing the status gives %v, want the fingerprint and all peers in: %s", err, &out)
		}
	}
}
