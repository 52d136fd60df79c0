package wire

import (
	"bytes"
	"errors"
	"testing"
)

func TestPad(t *testing.T) {
	for step := 2; step <= MaxPad; step *= 2 {
		for size := range 2 * step {
			control := bytes.Repeat([]byte{7}, size)
			plain := AppendFrame([]byte("x"), Frame{Control: control})
			b := Pad(bytes.Clone(plain), 1, step)
			f, n, err := ParseFrame(b[1:])
			if err != nil || b[0] != 'x' || n != len(b)-1 || n%step != 0 || len(b)-len(plain) >= step || !bytes.Equal(f.Control, control) {
				t.Fatalf("%d bytes to a step of %d: %d of %d, %v", size, step, n, len(b)-1, err)
			}
		}
	}
	for n, want := range map[int]error{MaxPad - 1: ErrShort, MaxPad: ErrFrame} {
		if _, _, err := ParseFrame(make([]byte, n)); !errors.Is(err, want) {
			t.Errorf("%d zeros: %v", n, err)
		}
	}
	for step, ok := range map[int]bool{-2: false, 0: true, 1: false, 2: true, 48: false, MaxPad: true, 2 * MaxPad: false} {
		if err := CheckPad(step); (err == nil) != ok {
			t.Errorf("step %d: %v", step, err)
		}
	}
}

// Any flags that a peer sends decode to a valid Privacy.
func TestPrivacyOfAnyFlags(t *testing.T) {
	for flags := range 256 {
		if p := privacyOf(byte(flags)); CheckPad(p.Pad) != nil || privacyOf(p.flags()) != p {
			t.Errorf("the flags %02x give %+v, want valid padding, and the same again after encoding", flags, p)
		}
	}
}
