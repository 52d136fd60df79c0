//go:build !slim

package pcap

import (
	"fmt"
	"io"
	"math"
	"time"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"github.com/google/gopacket/pcapgo"
)

// A Writer writes IP packets to a pcap file with raw IP as its link type and
// timestamps in nanoseconds. Make one with NewWriter.
type Writer struct {
	w *pcapgo.Writer
}

// NewWriter returns a Writer to w and writes the file header. Each packet causes two small writes, so wrap a file
// in a bufio.Writer and flush it at the end.
func NewWriter(w io.Writer) (*Writer, error) {
	pw := pcapgo.NewWriterNanos(w)
	if err := pw.WriteFileHeader(recordLimit, layers.LinkTypeRaw); err != nil {
		return nil, fmt.Errorf("writing the capture's header: %w", err)
	}
	return &Writer{w: pw}, nil
}

// Write adds an IP packet that was captured at t. The packet is not validated, and is borrowed until Write
// returns. A zero t is written as the start of 1970. It is an error if the packet exceeds 256 KiB, or if any other
// t is outside the years 1970 to 2106, the range of 32-bit seconds.
func (w *Writer) Write(t time.Time, ipPacket []byte) error {
	if len(ipPacket) > recordLimit {
		return fmt.Errorf("writing a packet of %d bytes: the limit is %d", len(ipPacket), recordLimit)
	}
	if t.IsZero() {
		t = time.Unix(0, 0)
	}
	if sec := t.Unix(); sec < 0 || sec > math.MaxUint32 {
		return fmt.Errorf("writing a packet dated %v: outside the years 1970 to 2106", t)
	}

	ci := gopacket.CaptureInfo{Timestamp: t, CaptureLength: len(ipPacket), Length: len(ipPacket)}
	if err := w.w.WritePacket(ci, ipPacket); err != nil {
		return fmt.Errorf("writing a packet: %w", err)
	}
	return nil
}
