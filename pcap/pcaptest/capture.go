package pcaptest

import (
	"bytes"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"testing"

	"sheaf/pcap"
)

// Unsupported names the optional capture whose link type the reader refuses.
const Unsupported = "rtps-decoder-exported-pdu.pcap"

// A Capture is a capture file in memory.
type Capture struct {
	Packets []pcap.Packet // The IP packets, which own their data. Skipped records are left out.
	KeyLog  []byte        // The TLS secrets that are embedded in the file.
}

// Load reads a capture file. A damaged file fails the test.
func Load(t testing.TB, file string) Capture {
	t.Helper()
	return LoadFirst(t, file, math.MaxInt)
}

// LoadFirst is like [Load], but stops after limit packets.
func LoadFirst(t testing.TB, file string, limit int) (c Capture) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r, err := pcap.NewReader(f)
	if _, refused := errors.AsType[*pcap.LinkTypeError](err); refused && filepath.Base(file) == Unsupported {
		return c
	}
	if err != nil {
		t.Fatalf("reading the capture %s: %v", file, err)
	}
	r.KeyLog(func(lines []byte) { c.KeyLog = append(c.KeyLog, lines...) })
	for len(c.Packets) < limit {
		p, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("reading a packet of %s: %v", file, err)
		}
		if p.Skip == pcap.SkipNone {
			p.Data = bytes.Clone(p.Data)
			c.Packets = append(c.Packets, p)
		}
	}
	return c
}
