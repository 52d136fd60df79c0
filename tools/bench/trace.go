package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"time"

	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/pcap"
	"sheaf/tools/internal/capgen"
)

// These are the directions of a lane. They also index the ends that send in them.
const (
	up   = 0
	down = 1
)

// A packet is an IP packet with its time and direction. Its data is borrowed until the next packet.
type packet struct {
	at   time.Duration
	dir  int
	data []byte
}

// A source yields the same packets, in order of time, on every iteration.
type source = iter.Seq[packet]

// A trace is a capture in memory.
type trace struct {
	bytes   []byte
	entries []traceEntry
}

type traceEntry struct {
	at  time.Duration
	dir int
	end int // end is the offset at which the packet's bytes end.
}

// packets is the source that yields the trace's packets.
func (t *trace) packets(yield func(packet) bool) {
	from := 0
	for _, e := range t.entries {
		if !yield(packet{e.at, e.dir, t.bytes[from:e.end:e.end]}) {
			return
		}
		from = e.end
	}
}

// warmUp returns the number of packets that precede the measurement, which is a fifth of all.
func (t *trace) warmUp() int { return len(t.entries) / 5 }

func (t *trace) add(at time.Duration, dir int, data []byte) {
	t.bytes = append(t.bytes, data...)
	t.entries = append(t.entries, traceEntry{at, dir, len(t.bytes)})
}

// loadTrace reads a capture file.
func loadTrace(name string) (*trace, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	t, err := readTrace(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return t, nil
}

func readTrace(r io.Reader) (*trace, error) {
	in, err := pcap.NewReader(r)
	if err != nil {
		return nil, err
	}
	return collectTrace(in.Next)
}

func collectTrace(next func() (pcap.Packet, error)) (*trace, error) {
	t := &trace{}
	c := newCompass()
	var clock pcap.Clock
	for {
		p, err := next()
		if errors.Is(err, io.EOF) && !errors.As(err, new(*pcap.FileError)) {
			return t, nil
		}
		if err != nil {
			return nil, err
		}
		if p.Skip == pcap.SkipNone {
			t.add(clock.At(p.Time), c.direction(p.Data), p.Data)
		}
	}
}

// makeTrace generates a trace of a workload.
func makeTrace(w capgen.Workload, cfg capgen.Config) (*trace, error) {
	var b bytes.Buffer
	f := capgen.File{Workload: w, Config: cfg}
	if _, err := f.WritePcap(&b); err != nil {
		return nil, err
	}
	return readTrace(&b)
}

// A compass determines the direction of packets.
type compass struct {
	decoder parsers.Decoder
	segment parsers.Segment
	brokers map[uint16]bool // brokers holds the brokers' ports.
}

func newCompass() *compass {
	c := &compass{brokers: make(map[uint16]bool)}
	for _, port := range builtin.Registry().ServerPorts() {
		c.brokers[port] = true
	}
	return c
}

// direction returns a packet's direction. It guesses if neither port is a broker's.
func (c *compass) direction(data []byte) int {
	if c.decoder.Decode(data, &c.segment) != nil {
		return up
	}
	k := &c.segment.Key
	to, from := c.brokers[k.DstPort], c.brokers[k.SrcPort]
	if to == from {
		to = k.DstPort <= k.SrcPort
	}
	if to {
		return up
	}
	return down
}

// flowPackets returns a source of n packets in the given number of flows. Each flow has a reverse flow of
// ACKs.
func flowPackets(flows, n int) source {
	return func(yield func(packet) bool) {
		s := capgen.NewFlows(flows, 1)
		s.Acks = true
		for i := range n {
			dir := down
			if i%2 != 0 {
				dir = up // This packet is the ACK.
			}
			at, data := s.Next()
			if !yield(packet{at, dir, data}) {
				return
			}
		}
	}
}
