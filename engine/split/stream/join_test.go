package stream

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"sheaf/engine/aggregate"
	"sheaf/engine/split/retained"
	"sheaf/engine/wire"
	"sheaf/parsers/builtin"
)

func noise(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// connectWide is connect for a stream whose client has credit for so many bytes.
func (p *pair) connectWide(port uint16, credit int64) (client, server *Stream) {
	client, server = p.connect(port)
	client.out.limit = credit
	server.in.limit = credit
	return client, server
}

func TestOnlyALoneRandomBacklogIsJoined(t *testing.T) {
	const m = MaxSegment
	random := noise(20 * m)
	text := bytes.Repeat([]byte("17,4.25,ok\n"), m)[:2*m]
	for _, c := range []struct {
		name  string
		data  []byte
		setUp func(p *pair, s *Stream)
		want  []int
	}{
		{name: "a long backlog", data: random[:18*m+5], want: []int{maxJoined, 2 * m, 5}},
		{name: "two segments", data: random[:2*m], want: []int{2 * m}},
		{name: "a byte less", data: random[:2*m-1], want: []int{m, m - 1}},
		{name: "text", data: text, want: []int{m, m}},
		{name: "text in between", data: slices.Concat(random[:3*m], text, random[:2*m]), want: []int{3 * m, m, m, 2 * m}},
		{"not allowed", random[:2*m], func(p *pair, _ *Stream) { p.site.SetMayJoin(false) }, []int{m, m}},
		{"kept apart", random[:4*m], func(_ *pair, s *Stream) { s.KeepApart(m) }, []int{m, 3 * m}},
		{"a byte more kept apart", random[:4*m], func(_ *pair, s *Stream) { s.KeepApart(m + 1) }, []int{m, m, 2 * m}},
		{"a new epoch", random[:2*m], func(p *pair, _ *Stream) { p.newEpoch() }, []int{m, m}},
		{"a retained message", random[:3*m], func(p *pair, s *Stream) {
			var topic retained.Topic
			s.Retain(topic, 2*m, 2*m+10, p.now)
		}, []int{m, m, m}},
		{"a fan-out", random[:2*m], func(p *pair, _ *Stream) {
			other, _ := p.connect(40001)
			other.Write(p.now, random[:2*m], prompt)
		}, []int{m, m, m, m}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPair(t)
			client, server := p.connectWide(40000, MaxWindow)
			p.site.SetMayJoin(true)
			if c.setUp != nil {
				c.setUp(p, client)
			}
			client.Write(p.now, c.data, prompt)

			var sizes []int
			for _, b := range p.pass(p.site).segments {
				if g := new(Segment); g.Parse(b) && len(g.payload) > 0 {
					sizes = append(sizes, len(g.payload))
				}
			}
			if !slices.Equal(sizes, c.want) {
				t.Errorf("the segments have %v bytes, want %v", sizes, c.want)
			}
			p.wantRead(server, string(c.data), nil)
		})
	}
}

// A joined segment must not keep its stream among the new ones, which are served first.
func TestMessageOvertakesAJoinedBacklog(t *testing.T) {
	p := newPair(t)
	upload, _ := p.connectWide(40000, MaxWindow)
	client, server := p.connect(40001)
	p.site.SetMayJoin(true)
	upload.Write(p.now, noise(3*maxJoined), prompt)
	p.send(p.site, 1, false)
	client.Write(p.now, []byte("alarm"), prompt)
	p.send(p.site, 1, false)

	for p.receive(p.hub) {
	}
	p.wantRead(server, "alarm", nil)
}

func TestJoiningCostsNoBytes(t *testing.T) {
	random := noise(1 << 20)
	messages := func(payloads []byte, size int) (b []byte) {
		const topic = "\x00\x0dplant/7/image"
		for payload := range slices.Chunk(payloads, size) {
			b = binary.AppendUvarint(append(b, 0x30), uint64(len(topic)+len(payload)))
			b = append(append(b, topic...), payload...)
		}
		return b
	}
	var records, edited []byte
	for record := range slices.Chunk(random, 1<<14) {
		records = append(append(records, 23, 3, 3, 0x40, 0), record...)
	}
	for i := range 300 {
		edited = append(edited, random[:3000]...)
		edited[len(edited)-1-i*7] ^= 1
	}

	for name, data := range map[string][]byte{
		"a file":            random,
		"a file twice":      slices.Concat(random[:300_001], random[:300_001]),
		"TLS records":       records,
		"smallest messages": messages(random, MinJoinedMessage),
		"large messages":    messages(random, 100_000),
		"repeated messages": messages(bytes.Repeat(random[:3000], 300), 3000),
		"similar messages":  messages(edited, 3000),
	} {
		apart, joined := encodedSize(t, data, false), encodedSize(t, data, true)
		if joined > apart {
			t.Errorf("%s: joined segments take %d bytes, want at most the %d of ordinary ones", name, joined, apart)
		}
	}
}

// encodedSize returns the size of the frames that carry a stream's backlog.
func encodedSize(t *testing.T, data []byte, mayJoin bool) (size int) {
	limits := wire.Limits{Flows: 16, Templates: 16, Bodies: 1 << 20, Packets: 1024, Bytes: 1 << 18, History: 1 << 20}
	lane, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry(), Limits: limits})
	if err != nil {
		t.Fatal(err)
	}
	p := newPair(t)
	client, _ := p.connectWide(40000, MaxWindow)
	p.site.SetMayJoin(mayJoin)
	client.Write(p.now, data, prompt)

	m := &lane.Merger
	for _, segment := range p.send(p.site, len(data), false).segments {
		if err := m.Add(p.now, segment); err != nil {
			t.Fatal(err)
		}
		if _, why, _ := m.Deadline(); why == aggregate.FlushFull {
			size += len(m.Flush(nil, p.now, why))
		}
	}
	return size + len(m.Flush(nil, p.now, aggregate.FlushFull))
}
