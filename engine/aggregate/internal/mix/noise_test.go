package mix

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

// keyed returns n binary messages. Each has one of several random keys between constant fields.
func keyed(n, keys, size int) (steps []step) {
	for i := range n {
		key := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{byte(i % keys)}).Read(key)
		b := slices.Concat([]byte("\x01\x00\x03key"), key, []byte("\x00\x00\x07trailer"))
		steps = append(steps, step{i % sampleTopics, Message{Bytes: b, Limit: len(b), Format: Binary}})
	}
	return steps
}

func TestNoiseBypassesTheMixer(t *testing.T) {
	const n = 200
	for size, bypass := range map[int]bool{noiseMisses + minNoise - 1: false, noiseMisses + minNoise: true, 3 * maxNoise: true} {
		c := &roundTrip(t, 1<<20, keyed(n, n, size)).coder
		if (len(c.Literals) > n*size/2) != bypass || c.Len()+len(c.Literals) > n*(size+size/50+4) {
			t.Errorf("keys of %d bytes: %d bytes are coded and %d are literals", size, c.Len(), len(c.Literals))
		}
	}
}

func TestRepeatedNoiseIsMatched(t *testing.T) {
	const n, size = 500, 64
	if c := &roundTrip(t, 1<<20, keyed(n, 7, size)).coder; c.Len()+len(c.Literals) > n*size/8 {
		t.Errorf("%d bytes are coded and %d are literals", c.Len(), len(c.Literals))
	}
}

func TestNoiseBounds(t *testing.T) {
	const left = 40
	for _, tt := range []struct {
		n, literals uint32
		want        error
	}{{minNoise - 1, 99, ErrMessage}, {minNoise, 99, nil}, {left, left, nil}, {left, left - 1, ErrMessage}, {left + 1, 99, ErrMessage}} {
		w := newWriter(smallest)
		w.model.Number(&w.coder, forNoise, &Contexts{}, 0, tt.n) // In a new model all contexts predict the same.
		w.coder.Literals = make([]byte, tt.literals)
		r := w.reader()
		if n, err := r.model.codeNoise(&r.coder, new(cursor), make([]byte, left)); !errors.Is(err, tt.want) || err == nil && n != int(tt.n) {
			t.Errorf("%+v: got %d, %v", tt, n, err)
		}
	}
}
