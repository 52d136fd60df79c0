package codec

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/internal/mix"
	"sheaf/engine/wire"
)

// A publisher turns a client's bytes into TCP segments.
type publisher struct{ codectest.Segment }

func (p *publisher) segments(b []byte, size int) (packets [][]byte) {
	p.Flags = 0x18
	for p.Payload = range slices.Chunk(b, size) {
		packets = append(packets, p.Packet())
		p.Seq += uint32(len(p.Payload))
	}
	return packets
}

func (p *publisher) publish(body string) [][]byte {
	return p.segments(codectest.Publish("a/b", body, 0), 1400)
}

func seededBytes(seed, n int) string {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(b)
	return string(b)
}

// event returns a JSON object with n random bytes in hexadecimal.
func event(seed, n int) string { return fmt.Sprintf(`{"id":"%x"}`, seededBytes(seed, n)) }

func TestOnlyTheModelInUseIsAllocated(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg          Config
		mixed, edits bool
	}{
		"default":  {Config{}, true, false},
		"no model": {Config{Limits: editLimits}, false, true},
		"private":  {Config{Private: true}, false, false},
	} {
		x := newExchange(t, tt.cfg)
		x.send(0, new(publisher).publish(event(0, 8))...)
		x.send(1, codectest.Segment{Down: true, Flags: 0x10}.Packet())
		if m := x.decoder(0).models; (m.mix != nil) != tt.mixed || (m.body != nil) != tt.edits {
			t.Errorf("%s: mixing model %t, edit model %t", name, m.mix != nil, m.body != nil)
		}
		if n := x.decoder(1).modelBytes(); n != 0 {
			t.Errorf("%s: a direction without payload has %d bytes of models", name, n)
		}
	}
}

func TestFanOutIsModelledOnce(t *testing.T) {
	x := newExchange(t, Config{})
	for client := range 10 {
		p := publisher{codectest.Segment{Client: client}}
		f := x.send(0, p.publish(event(0, 40))...)
		if n, bits := x.encoder(0).mixed, f.groups[0].Cost.Bodies; (n > 0) != (client == 0) || client > 1 && bits > 8 {
			t.Errorf("copy %d: %d bytes modelled, %.1f bits", client, n, bits)
		}
	}
}

func TestInterleavedMessagesAreResumed(t *testing.T) {
	for _, clients := range []int{1, mix.MaxSuspended, mix.MaxSuspended + 1} {
		x := newExchange(t, Config{})
		var packets [][][]byte
		for client := range clients {
			p := publisher{codectest.Segment{Client: client}}
			packets = append(packets, p.segments(codectest.Publish("a/b", event(client, 50), 0), 70))
			x.send(0, packets[client][0])
		}
		want := mix.Resume + mix.Format(clients-1)
		if clients > mix.MaxSuspended {
			want = mix.Text
		}
		if got := x.send(0, packets[0][1]).groups[0].Spans[0].format; got != want {
			t.Errorf("%d clients: format %d, want %d", clients, got, want)
		}
	}
}

func TestLongFrameStaysWithTheModel(t *testing.T) {
	x, p := newExchange(t, Config{}), new(publisher)
	var packets [][]byte
	for i := range 1500 {
		packets = append(packets, p.publish(event(i, 8))...)
	}
	if f := x.send(0, packets...); len(f.Literals) > 0 || f.size() > 9*len(packets) {
		t.Errorf("%d bytes of control field and %d of literals", len(f.Control), len(f.Literals))
	}
}

func TestRandomPayloadsBypassTheModel(t *testing.T) {
	for size, trials := range map[int]int{maxTrial: failedTrials + 200/trialInterval - 1, maxTrial + 1: 0} {
		x, modelled := newExchange(t, Config{}), 0
		for i := range 200 {
			x.now += time.Second
			g := []Group{{Spans: []Span{{Body: []byte(seededBytes(i, size))}}}}
			x.encoder(0).Encode(Frame{Now: x.now, Groups: g}, nil, nil)
			modelled += b2i(g[0].Spans[0].noise && !g[0].Spans[0].literal)
		}
		if modelled != trials {
			t.Errorf("%d payloads of %d bytes were modelled, want %d", modelled, size, trials)
		}
	}
}

func TestBulkTransferLeavesTheModel(t *testing.T) {
	x := newExchange(t, Config{})
	x.send(0, new(publisher).segments([]byte(event(0, bulkAfter)), 1024)...)
	if n := x.encoder(0).mixed; n != bulkAfter {
		t.Errorf("%d bytes were modelled, want %d", n, bulkAfter)
	}
}

func TestModelGrowsOnlyIfBothEndsHaveMemoryToSpare(t *testing.T) {
	const small, large = 64 << 10, 256 << 10
	for name, tt := range map[string]struct {
		limits           wire.Limits
		sender, receiver int
		want             int
	}{
		"both":              {wire.DefaultLimits, large, 2*large - 1, large},
		"only the sender":   {wire.DefaultLimits, large, 0, small},
		"only the receiver": {wire.DefaultLimits, 0, wire.MaxSize, small},
	} {
		x, p, random := newExchange(t, Config{Limits: tt.limits}), new(publisher), rand.New(rand.NewPCG(1, 2))
		run := func(messages int) int {
			x.send(1, codectest.Segment{Down: true, Flags: 0x10}.Packet())
			for range messages / 16 {
				var packets [][]byte
				for range 16 {
					packets = append(packets, p.publish(fmt.Sprintf(`{"a":%d,"b":%d}`, random.IntN(500), random.IntN(500)))...)
				}
				x.now += time.Minute
				x.send(0, packets...)
			}
			return x.decoder(0).modelBytes() - mix.Overhead
		}
		x.encoder(0).SetSpare(tt.sender)
		x.encoder(1).SetSpare(tt.receiver)
		if got := run(512); got > tt.want || got <= small && tt.want > small {
			t.Errorf("%s: the model has %d bytes, want %d", name, got, tt.want)
		}
		x.encoder(1).SetSpare(0)
		if tt.want > small && run(2048) > small {
			t.Errorf("%s: the model does not shrink", name)
		}
	}
}

func TestModelledBytesOfAFrameAreBounded(t *testing.T) {
	const size = 100
	for _, excess := range []int{0, 1} {
		p := newCodecPair(t, 0)
		message := func() *mix.Message {
			return &mix.Message{Topic: new(mix.Topic), Bytes: bytes.Repeat([]byte("x"), size), Limit: wire.MaxPacket}
		}
		p.w.coder.Write(nil)
		if _, err := p.w.codeMessage(&p.w.body, message()); err != nil {
			t.Fatal(err)
		}
		p.r.coder.Read(p.w.coder.Finish())
		p.r.mixed = maxMixed - size + excess
		allowed := p.r.mayMix(size)
		if _, err := p.r.codeMessage(&p.r.body, message()); allowed != (excess == 0) || errors.Is(err, ErrFrame) == allowed {
			t.Errorf("%d bytes over: a writer may send them: %t; a reader returns %v", excess, allowed, err)
		}
	}
}

func TestHostileMixedSpans(t *testing.T) {
	for _, tt := range []struct {
		span Span
		want string
	}{
		{Span{known: true, template: templateAt(1)}, "template unknown"},
		{Span{base: templateAt(1)}, "base of a template unknown"},
		{Span{known: true, template: templateAt(0), depth: 1}, "body unknown"},
		{Span{known: true, template: templateAt(0), depth: 1 << 17}, "body unknown"},
		{Span{depth: -1, Body: make([]byte, wire.MaxPacket+1)}, mix.ErrMessage.Error()},
	} {
		x := newExchange(t, Config{})
		x.send(0, []byte("first"))
		f := &forger{Encoder: x.encoder(0), d: x.decoder(0)}
		_, err := f.frame(func(f *forger) {
			g := f.shape(Verbatim, 0, 1)
			g.Spans[0] = tt.span
			if p, _ := f.codeSpanCount(g); f.codeTemplate(g, &p, 0) == nil {
				f.enterTemplate(&g.Spans[0], &p)
				_ = f.codeBody(&g.Spans[0], &p)
			}
		})
		if !errors.Is(err, ErrFrame) || !strings.HasSuffix(err.Error(), tt.want) {
			t.Errorf("got %v, want %s", err, tt.want)
		}
	}
}

func TestTextsSurviveAChangeOfPath(t *testing.T) {
	p := newCodecPair(t, 0)
	for i, resting := range []bool{false, true, true, false} {
		want := fmt.Appendf(nil, "%064d", i)
		var written, read []byte
		p.w.cpu.debt = cpuBurst * time.Duration(b2i(resting))
		p.w.coder.Write(nil)
		must(p.w.codeText(nil, &written, p.w.addText(want), 0))
		p.r.coder.Read(p.w.coder.Finish())
		p.r.coder.Literals = p.w.coder.Literals
		if err := p.r.codeText(nil, &read, 0, 0); err != nil || !bytes.Equal(read, want) || (len(p.w.coder.Literals) > 0) != resting {
			t.Errorf("text %d: got %q, %v, with %d literals", i, read, err, len(p.w.coder.Literals))
		}
	}
}
