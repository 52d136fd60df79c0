package aggregate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
)

func randomImage(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{4}).Read(b)
	return b
}

// textImage returns an image that compresses to about half of its size.
func textImage(n int) []byte { return fmt.Appendf(nil, "%x", randomImage(n/2)) }

func withHistory(cfg Config, size uint32) Config {
	cfg.Limits = wire.DefaultLimits
	cfg.Limits.History = size
	return cfg
}

// download sends a stream to some devices at once, cut differently for each. It returns the
// bytes of the frames.
func download(p *pair, port int, stream []byte, devices ...int) int {
	before, r := p.bytes[0], rand.New(rand.NewPCG(uint64(devices[0]), 1))
	flows := make([]segment, len(devices))
	for i, device := range devices {
		flows[i] = segment{Client: device, Flags: 0x10}
	}
	for len(flows) > 0 {
		i, n := r.IntN(len(flows)), 1448
		if r.IntN(8) == 0 {
			n = 1 + r.IntN(n)
		}
		rest := stream[flows[i].Seq:]
		p.add(0, p.now, toPort(&flows[i], port, rest[:min(n, len(rest))]))
		if n >= len(rest) {
			flows = slices.Delete(flows, i, i+1)
		}
		if len(flows) == 0 || r.IntN(16) == 0 || len(p.sent[0]) == 40 {
			p.flush(0, p.now+10*time.Millisecond)
		}
	}
	return p.bytes[0] - before
}

func TestImageCrossesOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	for kind, image := range map[string][]byte{"random": randomImage(400_000), "text": textImage(400_000)} {
		var pieces []byte
		for piece := range slices.Chunk(image, 4096) {
			pieces = append(pieces, codectest.Publish(fmt.Sprint("image/", len(pieces)), string(piece), 0)...)
		}
		for _, tt := range []struct {
			name   string
			port   int
			stream []byte
		}{
			{"message", 1883, codectest.Publish("image", string(image), 0)},
			{"pieces", 1883, pieces},
			{"http", 80, append([]byte("HTTP/1.1 200 OK\r\n\r\n"), image...)},
		} {
			t.Run(kind+"/"+tt.name, func(t *testing.T) {
				p := newPair(t, withHistory(Config{}, 512<<10))
				first := download(p, tt.port, tt.stream, 1)
				for _, wave := range [][]int{{2}, {3}, {4, 5, 6, 7, 8}, {9}, {10}} {
					download(p, tt.port, tt.stream, wave...)
				}
				repeats := float64(p.bytes[0]-first) / float64(len(image))
				t.Logf("the first download takes %.3f of the image, nine more %.3f", float64(first)/float64(len(image)), repeats)
				if repeats > 0.1 {
					t.Error("want at most 0.1")
				}
			})
		}
	}
}

func TestHistoryIsBounded(t *testing.T) {
	const size = 256 << 10
	for n, fits := range map[int]bool{size: true, size * 9 / 8: false} {
		for _, cfg := range []Config{withHistory(Config{}, size), {SendHistory: size}} {
			p, image := newPair(t, cfg), randomImage(n)
			download(p, 80, image, 1)
			if again := download(p, 80, image, 2); again < n/20 != fits {
				t.Errorf("repeating %d bytes takes %d", n, again)
			}
		}
	}
}

// A setting that limits what is compared must leave the history without any effect.
func TestPrivateLanesHaveNoHistory(t *testing.T) {
	for name, cfg := range map[string]Config{
		"flows": {Isolation: Isolation{Flows: true}}, "prefixes": {Isolation: tenants},
		"off": {Compression: -1}, "none": {Similarity: ByNothing}, "event": {Similarity: ByEvent},
	} {
		with, without := newPair(t, withHistory(cfg, 1<<20)), newPair(t, withHistory(cfg, 0))
		for _, device := range []int{victim, attacker} {
			image := randomImage(50_000)
			if a, b := download(with, 80, image, device), download(without, 80, image, device); a != b || !slices.Equal(with.frame, without.frame) {
				t.Errorf("%s: %d bytes with a history, %d without", name, a, b)
			}
		}
	}
}

// Records that are too short for anchors are found in earlier frames.
func TestShortCopiesSpanFrames(t *testing.T) {
	var sizes [2]int
	for i, history := range []uint32{0, 1 << 20} {
		p, r, names := newPair(t, withHistory(Config{}, history)), rand.New(rand.NewPCG(1, 1)), textImage(100*24)
		s := segment{Client: 1, Flags: 0x18}
		for range 200 {
			var b []byte
			for len(b) < 1400 {
				b = fmt.Appendf(b, "%s=%d,", names[r.IntN(100)*24:][:24], r.IntN(10))
			}
			p.add(0, p.now, toPort(&s, 80, b))
			p.flush(0, p.now+10*time.Millisecond)
		}
		sizes[i] = p.bytes[0]
	}
	if sizes[1] > sizes[0]/2 {
		t.Errorf("%d bytes with a history, %d without", sizes[1], sizes[0])
	}
}

// BenchmarkBulk measures both ends of a transfer that is too long to repeat the history.
func BenchmarkBulk(b *testing.B) {
	for kind, image := range map[string][]byte{"random": randomImage(16 << 20), "text": textImage(16 << 20)} {
		var packets [][]byte
		s := segment{Client: 1, Flags: 0x10}
		for payload := range slices.Chunk(image, 1448) {
			packets = append(packets, toPort(&s, 80, payload))
		}
		for _, history := range []uint32{0, 4 << 20} {
			b.Run(fmt.Sprintf("%s/history=%d", kind, history), func(b *testing.B) {
				p := newPair(b, withHistory(Config{}, history))
				m, frame := &p.ends[0].Merger, []byte(nil)
				b.SetBytes(1448)
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					err := m.Add(0, packets[i%len(packets)])
					if err == nil && i%40 == 39 {
						frame = m.Flush(frame[:0], 0, FlushEnd)
						_, _, err = p.ends[1].Expander.Expand(frame)
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
