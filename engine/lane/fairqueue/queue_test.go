package fairqueue

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"pgregory.net/rapid"

	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/parsers/ip"
)

const protoAt, portAt, seqAt, ackAt, flagsAt = 9, 20, 24, 28, 33

// segment returns a TCP packet of size bytes in the flow named by a letter.
func segment(flow byte, seq, size int) []byte {
	p := make([]byte, size)
	p[0], p[protoAt], p[portAt], p[32], p[flagsAt] = 0x45, ip.TCP, flow, 5<<4, byte(header.TCPFlagAck)
	binary.BigEndian.PutUint32(p[seqAt:], uint32(seq))
	return p
}

func with(p []byte, at int, value byte) []byte {
	p[at] = value
	return p
}

// newQueue returns a queue with a maximum age of 1 s in which flows a to d do not collide.
func newQueue(limit int) *Queue {
	for {
		q, keys := New(limit, time.Second), map[uint16]bool{}
		for _, flow := range []byte("abcd") {
			keys[uint16(q.newPacket(0, segment(flow, 0, 40)).hash)] = true
		}
		if len(keys) == 4 {
			return q
		}
	}
}

func fill(q *Queue, flow byte, count, size int) {
	for seq := range count {
		q.Put(0, segment(flow, seq, size))
	}
}

// expect takes one packet at a time and compares their flows with want. A dot means none.
func expect(t *testing.T, q *Queue, sparseOnly bool, want string) {
	t.Helper()
	got := bytes.Repeat([]byte("."), len(want))
	for i := range got {
		for _, p := range q.Take(nil, 0, 1, sparseOnly) {
			got[i] = p.Data[portAt]
		}
	}
	if string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFlowsShareByBytes(t *testing.T) {
	q := newQueue(1 << 20)
	fill(q, 'a', 4, 1500)
	fill(q, 'b', 7, 500)
	expect(t, q, false, "abbbabbbaba.")
}

func TestFlowIsSparseForOneQuantum(t *testing.T) {
	q := newQueue(1 << 20)
	fill(q, 'a', 9, 1500)
	expect(t, q, true, ".")
	for _, want := range []string{"b.", "b.", "b.", "."} {
		fill(q, 'b', 1, quantum/3)
		expect(t, q, true, want)
	}
	expect(t, q, false, "aabaa")
	fill(q, 'b', 1, maxSparsePacket)
	fill(q, 'c', 1, maxSparsePacket+1)
	expect(t, q, true, "b.")
}

func TestOverflowHitsTheLargestFlow(t *testing.T) {
	q := newQueue(10_000)
	fill(q, 'a', 2, 500)
	fill(q, 'b', 9, 1000)
	if n, _ := q.Drops(); n != 0 {
		t.Errorf("%d drops at the limit", n)
	}
	fill(q, 'c', 1, 40)
	expect(t, q, false, "aabcbbbbbbb.")
	fill(q, 'a', 2, 10_001)
	expect(t, q, false, "a.")
	if n, size := q.Drops(); n != 2 || size != 11_001 {
		t.Errorf("dropped %d packets, %d bytes", n, size)
	}
}

func TestExpiry(t *testing.T) {
	udp := with(segment('a', 0, 40), protoAt, ip.UDP)
	for name, test := range map[string]struct {
		packet        []byte
		pathAge, want time.Duration
	}{
		"UDP":             {udp, 0, time.Second},
		"UDP, slow path":  {udp, time.Minute, time.Minute},
		"SYN":             {with(segment('a', 0, 40), flagsAt, byte(header.TCPFlagSyn)), 0, time.Second},
		"TCP":             {segment('a', 0, retainBytes), 0, retainTime},
		"TCP, backlogged": {segment('a', 0, retainBytes+1), 0, time.Second},
	} {
		for late := range 2 {
			q := newQueue(1 << 20)
			q.SetMaxAge(test.pathAge)
			q.Put(0, test.packet)
			if got := len(q.Take(nil, test.want+time.Duration(late), 1, false)); got != 1-late {
				t.Errorf("%s: %d packets %d ns after %v", name, got, late, test.want)
			}
		}
	}
}

func TestStalePacketStaysDroppedWhenTheMaxAgeRises(t *testing.T) {
	udp := with(segment('a', 0, 40), protoAt, ip.UDP)
	for name, test := range map[string]struct {
		packet []byte
		age    time.Duration
		want   int
	}{
		"UDP at the limit":   {udp, 2 * time.Second, 1},
		"UDP past the limit": {udp, 2*time.Second + 1, 0},
		"TCP":                {segment('a', 0, retainBytes+1), 3 * time.Second, 1},
	} {
		q := newQueue(1 << 20)
		q.Put(0, test.packet)
		q.DropStale(test.age)
		q.SetMaxAge(time.Minute)
		if got := len(q.Take(nil, test.age, 1, false)); got != test.want {
			t.Errorf("%s: %d packets, want %d", name, got, test.want)
		}
	}
}

func TestRetransmissionsDoNotPileUp(t *testing.T) {
	q := newQueue(1 << 20)
	for now := time.Duration(0); now < time.Hour; now += time.Minute {
		q.Put(now, segment('a', 1, 100))
	}
	if got := len(q.Take(nil, time.Hour, math.MaxInt, false)); got != 1 {
		t.Errorf("%d copies after an hour", got)
	}
	for name, test := range map[string]struct {
		second []byte
		gap    time.Duration
		drops  uint64
	}{
		"copy":          {segment('a', 1, 100), time.Second, 1},
		"early copy":    {segment('a', 1, 100), time.Second - 1, 0},
		"next segment":  {segment('a', 2, 100), time.Second, 0},
		"newer ACK":     {with(segment('a', 1, 100), ackAt, 1), time.Second, 0},
		"other payload": {with(segment('a', 1, 100), 99, 1), time.Second, 0},
		"with FIN":      {with(segment('a', 1, 100), flagsAt, 0x11), time.Second, 0},
		"duplicate ACK": {segment('a', 1, 40), time.Second, 0},
	} {
		q := newQueue(1 << 20)
		q.Put(0, segment('a', 1, len(test.second)))
		q.Put(test.gap, test.second)
		if n, _ := q.Drops(); n != test.drops {
			t.Errorf("%s: %d drops", name, n)
		}
	}
}

// Every packet is either dropped or taken once, and no flow or batch is reordered.
func TestOrderAndAccounting(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const limit = 10_000
		q, last := newQueue(limit), map[byte]uint32{}
		var in, out int
		take := func(budget int, sparseOnly bool) {
			batch, previous := q.Take(nil, 0, budget, sparseOnly), uint32(0)
			for _, p := range batch {
				flow, seq := p.Data[portAt], p.tcp.SequenceNumber()
				if seq <= max(last[flow], previous) {
					t.Fatalf("packet %d is out of order", seq)
				}
				last[flow], previous = seq, seq
			}
			out += len(batch)
			q.Recycle(batch)
		}
		for range 50 {
			for _, flow := range rapid.SliceOf(rapid.ByteRange('a', 'd')).Draw(t, "flows") {
				in++
				q.Put(0, segment(flow, in, rapid.IntRange(40, 3000).Draw(t, "size")))
				if q.Bytes() > limit {
					t.Fatalf("%d bytes are queued", q.Bytes())
				}
			}
			take(rapid.IntRange(0, limit).Draw(t, "budget"), rapid.Bool().Draw(t, "sparseOnly"))
		}
		take(math.MaxInt, false)
		if dropped, _ := q.Drops(); in != out+int(dropped) || q.Bytes() != 0 || len(q.flows) != 0 {
			t.Fatalf("%d in, %d out, %d dropped; %d bytes in %d flows are left", in, out, dropped, q.Bytes(), len(q.flows))
		}
	})
}

func FuzzPut(f *testing.F) {
	f.Add(segment('a', 1, 50))
	f.Add(with(segment('a', 1, 50), 32, 0xf0))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, packet []byte) {
		q := New(1<<20, time.Hour)
		q.Put(0, packet)
		q.Put(time.Second, packet)
		if got := q.Take(nil, time.Second, 1, false); len(got) == 0 || !bytes.Equal(got[0].Data, packet) {
			t.Errorf("got %v", got)
		}
	})
}

// cycle returns a function that passes 64 packets of so many flows through a queue.
func cycle(flows int) func() {
	var packets [][]byte
	for flow := range flows {
		packets = append(packets, segment(byte(flow), 0, 120))
	}
	packets = slices.Repeat(packets, 64/flows)
	q := newQueue(1 << 20)
	var batch []*Packet
	return func() {
		q.Put(0, packets...)
		batch = q.Take(batch, 0, math.MaxInt, false)
		q.Recycle(batch)
	}
}

func TestQueueDoesNotAllocate(t *testing.T) {
	if n := testing.AllocsPerRun(100, cycle(32)); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkQueue(b *testing.B) {
	for _, flows := range []int{1, 8, 64} {
		b.Run(fmt.Sprint(flows, " flows"), func(b *testing.B) {
			for run := cycle(flows); b.Loop(); {
				run()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(64*b.N), "ns/packet")
		})
	}
}
