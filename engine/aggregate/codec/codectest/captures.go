package codectest

import (
	"path/filepath"
	"testing"
	"time"

	"sheaf/engine/wire"
	"sheaf/parsers"
	"sheaf/pcap"
	"sheaf/pcap/pcaptest"
)

// A Captured is a packet from a capture. Way is 0 if it goes to the lower port, presumably the server, and 1
// otherwise.
type Captured struct {
	At   time.Duration
	Way  int
	Data []byte
}

// Load returns the first packets of a capture. A damaged file fails the test.
func Load(t testing.TB, name string, most int) (all []Captured) {
	t.Helper()
	var clock pcap.Clock
	var dec parsers.Decoder
	for _, p := range pcaptest.LoadFirst(t, name, most).Packets {
		at := clock.At(p.Time)
		if len(p.Data) > wire.MaxPacket {
			continue
		}
		c := Captured{At: at, Data: p.Data}
		var seg parsers.Segment
		if dec.Decode(c.Data, &seg) == nil && seg.Key.SrcPort < seg.Key.DstPort {
			c.Way = 1
		}
		all = append(all, c)
	}
	return all
}

// Captures returns the paths of the captures in the repository whose root is top. Without -short, it adds any
// third-party captures that have been downloaded.
func Captures(t testing.TB, top string) (all []string) {
	t.Helper()
	for _, dir := range []string{"testdata", "testdata/recorded"} {
		files, err := filepath.Glob(filepath.Join(top, dir, "*.pcap*"))
		if err != nil || len(files) == 0 {
			t.Fatalf("no captures in %s: %v", dir, err)
		}
		all = append(all, files...)
	}
	if !testing.Short() {
		all = append(all, pcaptest.Present(t)...)
	}
	return all
}
