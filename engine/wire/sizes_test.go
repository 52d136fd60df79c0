package wire

import (
	"errors"
	"testing"
)

func helloWithSizes(model, history uint32) Hello {
	h := Hello{Min: MinVersion, Max: Version, Limits: DefaultLimits}
	h.Limits.Model, h.Limits.History = model, history
	return h
}

func TestSizesAreNegotiated(t *testing.T) {
	for n := int64(MinSize / 2); n <= 2*MaxSize; n *= 2 {
		size := FloorSize(n)
		theirs, _, err := ParseHello(AppendHello(nil, helloWithSizes(size, 1<<20)))
		if err != nil {
			t.Fatal(err)
		}
		want := helloWithSizes(size, min(size, 1<<20)).Limits
		if _, got, err := Negotiate(helloWithSizes(MaxSize, size), theirs); err != nil || got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}

func TestInvalidSizes(t *testing.T) {
	for _, size := range []uint32{1, MinSize / 2, MinSize + 1, 3 << 20, 2 * MaxSize} {
		for _, h := range []Hello{helloWithSizes(size, 0), helloWithSizes(0, size)} {
			if _, _, err := Negotiate(h, helloWithSizes(0, 0)); !errors.Is(err, ErrHello) {
				t.Errorf("%+v: got %v", h.Limits, err)
			}
		}
	}
}
