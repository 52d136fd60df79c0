package settings

import (
	"errors"
	"testing"

	"sheaf/engine/wire"
)

func TestReplicaNotes(t *testing.T) {
	var hub, site Link
	begin := func() {
		hub.Begin(func() {})
		site.Begin(func() {})
	}
	want := func(others, bytes int) {
		t.Helper()
		hub.ReportReplicas(others > 0)
		n := carry(t, &hub, &site)
		if got := site.PeerHasReplicas(); got != (others > 0) || n != bytes {
			t.Errorf("with %d other replicas, the site has heard %v in %d bytes, want %d bytes", others, got, n, bytes)
		}
	}

	begin()
	want(0, 0)
	want(1, 5)
	want(2, 0)
	begin() // Each epoch repeats the note.
	want(2, 5)
	want(0, 5)
	want(1, 5)
	begin()
	want(0, 0)

	for _, body := range [][]byte{nil, {2}, {1, 0}} {
		if err := site.Receive(wire.Note{Kind: wire.NoteReplicas, Body: body}); !errors.Is(err, wire.ErrFrame) {
			t.Errorf("the body %v gives the error %v, want %v", body, err, wire.ErrFrame)
		}
	}
}
