package settings

import (
	"errors"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/wire"
)

func TestBridgeNotes(t *testing.T) {
	var hub, site Link
	begin := func() {
		hub.Begin(func() {})
		site.Begin(func() {})
	}
	want := func(b status.Bridge, bytes int) {
		t.Helper()
		n := carry(t, &site, &hub)
		if _, got := hub.Bridges(); got != b || n != bytes {
			t.Errorf("got %+v in %d bytes, want %+v in %d", got, n, b, bytes)
		}
	}
	refuse := func(bodies ...[]byte) {
		t.Helper()
		for _, body := range bodies {
			if err := hub.Receive(wire.Note{Kind: wire.NoteBridge, Body: body}); !errors.Is(err, wire.ErrFrame) {
				t.Errorf("%v: got %v", body, err)
			}
		}
	}
	var fine status.Bridge
	begin()
	want(fine, 0)
	for _, c := range bridgeConditions[1:] {
		site.ReportBridge(status.Bridge{Condition: c, Inflight: status.BridgeInflight{Limit: 20, Needed: 50}})
		want(status.Bridge{Condition: c}, 5)
		site.ReportBridge(status.Bridge{Condition: c, Waiting: time.Minute})
		want(status.Bridge{Condition: c}, 0)
	}
	limited := status.Bridge{Condition: status.BridgeBehind, Inflight: status.BridgeInflight{Limit: 20, IsCentral: true, Needed: 300}}
	site.ReportBridge(limited)
	want(limited, 9)
	refuse(nil, []byte{0, 0}, []byte{byte(len(bridgeConditions))}, []byte{1, 0, 20, 0, 50}, []byte{5, 0, 20, 0}, []byte{5, 0, 20, 0, 50, 0})

	begin() // Each epoch repeats the condition.
	want(limited, 9)
	site.ReportBridge(fine)
	want(fine, 5)
}
