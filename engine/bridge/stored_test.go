package bridge

import (
	"testing"

	"sheaf/internal/base/mqttpacket"
	"sheaf/internal/testbed/stored"
)

func TestStoredRecordOpens(t *testing.T) {
	stored.Each(t, "bridge", func(t *testing.T, f stored.Files) {
		r, err := ReadRecord(f.Path("sheaf.bridge"))
		if err != nil {
			t.Fatal(err)
		}
		stored.WantWhole(t, f.Text("sheaf.bridge"), recordFile{recordVersion, r})
	})
}

func TestStoredRetainedLogOpens(t *testing.T) {
	stored.Each(t, "retained", func(t *testing.T, f stored.Files) {
		latest := openRetainedLog(f.Path("sheaf.retained")).latest()
		for from, p := range map[origin]mqttpacket.Publish{
			fromCentre: {Topic: "cmd/all/valve", Payload: []byte("open")},
			fromSite:   {Topic: "cmd/all/lamp", Payload: []byte("on")},
		} {
			want := crossing{origin: from, topic: topicOf(p), message: fingerprintOf(p)}
			if got := latest[want.topic]; got != want {
				t.Errorf("%s: got %+v, want %+v", p.Topic, got, want)
			}
		}
	})
}
