package aggregate

import (
	"errors"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"testing"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/forge"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/engine/wire"
	"sheaf/parsers/builtin"
)

var fuzzRegistry = builtin.Registry()

// fuzzGCPercent halves the time of a script, whose 2.6 MB of models would otherwise trigger a collection each.
const fuzzGCPercent = 800

// expandScript feeds a script's frames, with correct digests, to a lane with tables of 2 to 8 entries, and answers
// some of them. It returns the number of accepted frames with packets, and the error for the next one.
func expandScript(t tester, s forge.Script) (taken int, err error) {
	cfg := Config{Registry: fuzzRegistry, Limits: small(2 + s.Choose(7))}
	theirs := codec.Config{Similarity: ByAll, Private: s.Choose(4) == 3}
	if s.Choose(2) == 1 {
		cfg.Limits = roomy(int(cfg.Limits.Flows))
	}
	if s.Choose(4) == 3 {
		cfg.TLS = seal.NewTable(seal.Config{Served: sealtest.Served}, 2)
		theirs.Sealer = seal.NewTable(seal.Config{}, 2)
	}
	if cfg.Limits.Flows%2 == 1 {
		cfg.Limits.History = wire.MinSize
	}
	if cfg.Limits.Flows%3 != 0 {
		cfg.Limits.Model = wire.MinSize
	}
	theirs.Limits = cfg.Limits
	lane, err := NewLane(cfg)
	if err != nil {
		t.Fatal(err)
	}
	peer, x, sound := forge.New(theirs), &lane.Expander, true
	for frames := 0; len(s) > 0 && frames < 32; frames++ {
		f, ok := peer.Frame(&s)
		sound = sound && ok
		r, err := x.rebuild(f)
		if err != nil {
			if sound || !errors.Is(err, ErrFrame) || len(r.Ends) > 0 {
				t.Fatalf("frame %d, sound %t, %d packets: %v", frames, sound, len(r.Ends), err)
			}
			return taken, err
		}
		if x.accept(r, r.Digest+1) == nil || x.accept(r, r.Digest) != nil {
			t.Fatal("the digest does not decide")
		}
		work, held := x.decoder.Work(), lane.Memory().Received
		if len(x.packets) > int(cfg.Limits.Packets) || len(r.Packets) > int(cfg.Limits.Bytes) ||
			work > 256+64*len(f.Control)+8*len(r.Packets) || held > MostReceived(cfg.Limits) {
			t.Fatalf("past the limits: %d packets of %d bytes, work %d, %d bytes held", len(x.packets), len(r.Packets), work, held)
		}
		taken += min(len(x.packets), 1)
		if n := s.Choose(256); n%2 == 1 {
			add(t, &lane.Merger, 0, segment{Down: true, Client: n / 2 % 8, Flags: 0x18, Seq: uint32(n / 16), TSval: 9, Payload: []byte("x")}.Packet())
			answer, _, _ := wire.ParseFrame(lane.Merger.Flush(nil, 0, FlushEnd))
			if err := peer.Hear(answer); err != nil {
				if sound {
					t.Fatalf("the answer to frame %d: %v", frames, err)
				}
				break
			}
		}
	}
	return taken, nil
}

// randomScript returns script number n, of 50 to 500 bytes.
func randomScript(n int) []byte {
	b := make([]byte, 50+n%10*50)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(b)
	return b
}

// FuzzExpander checks that valid frames are accepted, however unusual. Any other frame must be refused or stay
// within the limits of packets, work and memory.
func FuzzExpander(f *testing.F) {
	defer debug.SetGCPercent(debug.SetGCPercent(fuzzGCPercent))
	for n := range 40 {
		f.Add(randomScript(n))
	}
	f.Fuzz(func(t *testing.T, script []byte) { _, _ = expandScript(t, script) })
}

// Even random scripts must get frames accepted and reach many of the decoder's checks.
func TestFuzzExpanderReaches(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(fuzzGCPercent))
	const inputs = 1000
	one, three, reasons := 0, 0, map[string]int{}
	for n := range inputs {
		taken, err := expandScript(t, randomScript(n))
		one, three = one+b2i(taken >= 1), three+b2i(taken >= 3)
		if err != nil && taken > 0 {
			reasons[strings.TrimPrefix(err.Error(), ErrFrame.Error())]++
		}
	}
	t.Logf("of %d inputs %d get past a frame with packets, %d past three; behind these, frames are refused for %d reasons", inputs, one, three, len(reasons))
	if one < inputs*2/3 || three < inputs/3 || len(reasons) < 15 {
		t.Errorf("too few; the reasons are %v", reasons)
	}
}
