package codec

import (
	"encoding/binary"
	"math/bits"

	"sheaf/engine/aggregate/model"
	"sheaf/parsers"
)

const (
	// longRun is the number of segments after which a noiseRun is expected to continue.
	longRun = 1024
	// In a long run, one of retestInterval segments gets the full test for randomness.
	retestInterval = 8
)

// A noiseRun counts the consecutive full segments of a TCP flow that look random and belong to no known protocol, as in
// the download of an archive. Shorter segments neither count nor end the run.
//
// One random segment in a hundred fails [model.Noise], and the model is at its slowest on such a segment.
// The segments of a long run therefore get a quicker and more lenient test, and bypass the model.
// They are still searched for repeats.
type noiseRun uint16

// noiseRun returns the run to which a span could belong, or nil.
func (g *Group) noiseRun(s *Span) *noiseRun {
	f := g.singleton()
	if f == nil || !g.Kind.TCP() || s.Protocol != parsers.Opaque || len(s.Body) < fullSegment {
		return nil
	}
	return &f.noise
}

// continuesNoise reports whether a span seems to continue a long run.
func (g *Group) continuesNoise(s *Span) bool {
	r := g.noiseRun(s)
	return r != nil && *r >= longRun && hasBalancedTopBits(s.Body)
}

// judgeNoise reports whether a span counts as random, and extends or ends the run of its flow.
func (g *Group) judgeNoise(s *Span) bool {
	r := g.noiseRun(s)
	switch {
	case r == nil:
		return s.looksRandom()
	case *r%retestInterval != 0 && g.continuesNoise(s), s.looksRandom():
		r.extend()
		return true
	case *r > 0 && passesRetest(s.Body):
		// A random segment sometimes fails the test by chance, which should not end the run.
		r.extend()
		return *r >= longRun
	}

	*r = 0
	return false
}

// noteModelled ends the run if the model has taken a span that looks random. Such a span resembles an earlier one.
func (g *Group) noteModelled(s *Span) {
	if r := g.noiseRun(s); r != nil && s.noise {
		*r = 0
	}
}

func (r *noiseRun) extend() {
	*r++
	if *r == longRun+retestInterval {
		*r = longRun
	}
}

// passesRetest reports whether a full segment looks random in one of two further samples.
func passesRetest(b []byte) bool {
	const shift = 16
	return model.Noise(b[shift:]) || model.Noise(b[2*shift:])
}

// hasBalancedTopBits reports whether about half of 128 bytes from all over a full segment have their top bit set. Text
// and padding fail this test, and about one random segment in 100,000 does.
func hasBalancedTopBits(b []byte) bool {
	const words = 16
	const least, most = 40, 88

	set := 0
	for i := range words {
		set += bits.OnesCount64(binary.LittleEndian.Uint64(b[i*(len(b)/words):]) & 0x8080808080808080)
	}
	return set >= least && set <= most
}
