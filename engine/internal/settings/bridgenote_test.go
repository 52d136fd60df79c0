package settings

import (
	"errors"
	"testing"

	"sheaf/engine/status"
	"sheaf/engine/wire"
)

func TestBridgeNotes(t *testing.T) {
	var hub, site Link
	begin := func(version uint8) {
		hub.Begin(version, func() {})
		site.Begin(version, func() {})
	}
	want := func(c status.BridgeCondition, bytes int) {
		t.Helper()
		n := carry(t, &site, &hub)
		if _, got := hub.Bridges(); got != c || n != bytes {
			t.Errorf("got %q in %d bytes, want %q in %d", got, n, c, bytes)
		}
	}
	begin(bridgeVersion)
	want("", 0)
	for _, c := range bridgeConditions[1:] {
		site.ReportBridge(c)
		want(c, 5)
		site.ReportBridge(c)
		want(c, 0)
	}
	begin(bridgeVersion - 1)
	want("", 0)
	begin(bridgeVersion)
	want(status.BridgeDropping, 5)
	site.ReportBridge("")
	want("", 5)
	for _, body := range [][]byte{nil, {0, 0}, {byte(len(bridgeConditions))}} {
		if err := hub.Receive(wire.Note{Kind: wire.NoteBridge, Body: body}); !errors.Is(err, wire.ErrFrame) {
			t.Errorf("%v: got %v", body, err)
		}
	}
}
