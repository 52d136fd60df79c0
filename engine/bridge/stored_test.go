package bridge

import (
	"testing"

	"sheaf/internal/base/mqttpacket"
	"sheaf/internal/testbed/stored"
)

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
