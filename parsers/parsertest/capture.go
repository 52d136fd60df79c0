package parsertest

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
	"sheaf/pcap/pcaptest"
)

// Capture returns the path of a capture that is kept outside the repository. It skips the test if the file is
// missing.
func Capture(t *testing.T, name string) string {
	t.Helper()
	return pcaptest.Outside(t, name)
}

// Captures returns the outside captures that match the patterns, or all small ones if there
// is no pattern. Each missing file is reported as a skipped subtest.
func Captures(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	pcaptest.Others(t) // Without the folder, one skip is enough.
	if patterns == nil {
		patterns = []string{"*.pcap*", "live/*.pcap"}
	}
	return pcaptest.Present(t, patterns...)
}

// Segments returns the TCP and UDP segments of a capture file in their captured order.
func Segments(t *testing.T, path string) (segs []parsers.Segment) {
	t.Helper()
	var d parsers.Decoder
	for _, p := range pcaptest.Load(t, path).Packets {
		var seg parsers.Segment
		if d.Decode(p.Data, &seg) == nil && seg.TransportLen > 0 {
			segs = append(segs, seg)
		}
	}
	return segs
}

// Reassemble sorts each connection's TCP segments by sequence number and drops retransmissions. A SYN starts a new
// connection.
func Reassemble(segs []parsers.Segment) (sorted []parsers.Segment) {
	for _, conn := range connections(segs) {
		slices.SortStableFunc(conn, func(a, b parsers.Segment) int { return int(int32(a.Seq - b.Seq)) })
		var next seqnum.Value
		for i, seg := range conn {
			seq := seqnum.Value(seg.Seq)
			if seg.Flags&2 != 0 {
				seq++
			}
			if end := seq.Add(seqnum.Size(len(seg.Payload()))); i == 0 || next.LessThan(end) {
				next = end
				sorted = append(sorted, seg)
			}
		}
	}
	return sorted
}

// connections groups TCP segments by connection and direction.
func connections(segs []parsers.Segment) (list [][]parsers.Segment) {
	newest := map[parsers.FlowKey]int{} // index in list
	for _, seg := range segs {
		if seg.Key.Proto != 6 {
			continue
		}
		i, known := newest[seg.Key]
		if !known || (seg.Flags&2 != 0 && list[i][0].Seq != seg.Seq) {
			i = len(list)
			newest[seg.Key] = i
			list = append(list, nil)
		}
		list[i] = append(list[i], seg)
	}
	return list
}

// Scan scans the segments and calls span for each span. It fails the test unless the spans cover each payload
// exactly.
func Scan(t *testing.T, reg *parsers.Registry, segs []parsers.Segment, span func(*parsers.Segment, parsers.Span)) {
	t.Helper()
	streams := map[parsers.FlowKey]*parsers.Stream{}
	for i := range segs {
		st := streams[segs[i].Key]
		if st == nil {
			st = new(parsers.Stream)
			streams[segs[i].Key] = st
		}
		sum := 0
		for _, sp := range st.Scan(reg, &segs[i], nil) {
			sum += sp.Len
			span(&segs[i], sp)
		}
		if sum != len(segs[i].Payload()) {
			t.Fatalf("spans cover %d of %d bytes", sum, len(segs[i].Payload()))
		}
	}
}

// CapturesOfOthers checks that no capture of another protocol is mistaken for protocol. It skips the protocol's
// own captures, whose file names start with prefix.
func CapturesOfOthers(t *testing.T, reg *parsers.Registry, protocol, prefix string) {
	t.Helper()
	id, ok := reg.Lookup(protocol)
	if !ok {
		t.Fatalf("no protocol %s", protocol)
	}
	for _, file := range Captures(t) {
		if strings.HasPrefix(filepath.Base(file), prefix) {
			continue
		}
		n := 0
		Scan(t, reg, Segments(t, file), func(_ *parsers.Segment, sp parsers.Span) {
			if sp.Protocol == id {
				n++
			}
		})
		if n > 0 {
			t.Errorf("%s: %d spans", filepath.Base(file), n)
		}
	}
}
