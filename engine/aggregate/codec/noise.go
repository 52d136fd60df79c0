package codec

import (
	"encoding/base64"
	"time"

	"sheaf/engine/aggregate/model"
	"sheaf/parsers"
)

// This file has the Encoder's choices for long payloads that look random, such as images and archives.

// looksRandom reports whether the model would gain nothing on a span's payload.
func (s *Span) looksRandom() bool {
	payload := s.Body[min(s.Split, len(s.Body)):]
	// A message of one segment stays with the model, because zstd's table of codes would be a large part of it.
	mayBeTransfer := s.At >= fullSegment || s.Protocol == parsers.Opaque
	return model.Noise(payload) || (mayBeTransfer && isEncodedNoise(payload))
}

// isEncodedNoise reports whether a full segment is the Base64 of bytes that look random. The model would take its
// longest time for such a segment, and save no more than zstd.
func isEncodedNoise(b []byte) bool {
	const sample = 128
	if len(b) < fullSegment {
		return false
	}

	decodesToNoise := func(encoding *base64.Encoding) bool {
		var decoded [sample]byte
		for _, at := range [...]int{len(b) / 8, len(b) / 2, len(b) - sample} {
			n, err := encoding.Decode(decoded[:], b[at:at+sample])
			if err != nil || (at == len(b)/2 && !model.Noise(decoded[:n])) {
				return false
			}
		}
		return true
	}
	return decodesToNoise(base64.RawStdEncoding) || decodesToNoise(base64.RawURLEncoding)
}

const (
	// While short copies save nothing, only noiseTrial of every noisePeriod random-looking bytes are searched.
	noiseTrial  = 256 << 10
	noisePeriod = 16 * noiseTrial
	// A search has paid if its copies save 1/noiseGain of a body.
	noiseGain = 16
)

// admitNoise reports whether n more random-looking bytes may be searched for short copies, and charges for them.
// The size of the frame does not matter, because zstd does not get literals that look random.
func (c *copySearch) admitNoise(now time.Duration, n int) bool {
	c.futile = (c.futile + n) % noisePeriod
	return c.futile <= noiseTrial && c.charge(now, n)
}

// searchNoise adds short copies to the plan of a body that looks random. Compressed data, such as the JPEG frames
// of a still scene, often repeat short pieces of earlier messages.
func (e *Encoder) searchNoise(s *Span) {
	if e.editBudgetSpent() || !e.search.admitNoise(e.now, len(s.Body)) {
		return
	}

	before := e.copyPlan.saving()
	e.copyPlan.copies = e.search.finder.All(&e.history, s.Body)
	if e.copyPlan.saving()-before > len(s.Body)/noiseGain {
		e.search.futile = 0
	}
}
