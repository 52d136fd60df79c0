package wire

import (
	"fmt"
	"math/bits"
)

// Privacy is what an end does so that the sizes of its frames tell less, and asks of its
// peer's too (SPEC.md section 7). No reader depends on it.
type Privacy struct {
	Isolate bool // the payloads of some flows are never compared with those of others
	Flows   bool // those of no two flows are
	Pad     int  // frames are padded to a multiple of so many bytes; see CheckPad
}

// MaxPad is the largest step that frames are padded to, in bytes: one step still fits a
// packet of the carrier.
const MaxPad = 1 << 10

// CheckPad tells whether frames can be padded to a step: 0 for none, or a power of two, so
// that the larger of two steps is a multiple of the other.
func CheckPad(step int) error {
	if step != 0 && (step < 2 || step > MaxPad || step&(step-1) != 0) {
		return fmt.Errorf("%d: expected a power of two from 2 to %d bytes, or 0", step, MaxPad)
	}
	return nil
}

// Pad puts zeros before the frame that is dst[start:], so that both together are a multiple
// of step bytes long. The step is one that CheckPad accepts.
func Pad(dst []byte, start, step int) []byte {
	if step == 0 {
		return dst
	}
	n := (start - len(dst)) & (step - 1)
	dst = append(dst, make([]byte, n)...)
	copy(dst[start+n:], dst[start:])
	clear(dst[start : start+n])
	return dst
}

// flags returns p as the upper six bits of a Hello's flags.
func (p Privacy) flags() byte {
	return byte(b2i(p.Isolate)<<2 | b2i(p.Flows)<<3 | bits.Len(uint(p.Pad)>>1)<<4)
}

// privacyOf is the reverse. A step above MaxPad counts as that.
func privacyOf(flags byte) Privacy {
	return Privacy{Isolate: flags&(1<<2) != 0, Flows: flags&(1<<3) != 0, Pad: min(1<<(flags>>4), MaxPad) &^ 1}
}
