package report

import (
	"testing"

	"sheaf/engine/lane"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

func TestLinkBytes(t *testing.T) {
	v := tunnel.Volume{Bytes: 100, Kinds: [...]uint64{1, 2, 3, 4}}
	for lanes, want := range map[lane.FrameBytes]status.LinkBytes{
		{Frames: 30, Reports: 10, Repeated: 20}: {Frames: 30, Headers: 30, Handshakes: 1, Keepalives: 2, Acknowledgements: 13, Retransmissions: 24},
		{Frames: 91}:                            {Frames: 90, Headers: 0, Handshakes: 1, Keepalives: 2, Acknowledgements: 3, Retransmissions: 4}, // one never left
	} {
		var got status.Traffic
		setLinkBytes(&got, v, lanes)
		if got.Link != want {
			t.Errorf("%+v: the link's bytes are %+v, want %+v", lanes, got.Link, want)
		}
	}
}
