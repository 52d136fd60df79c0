package wire

import (
	"fmt"
	"math/bits"
)

// Privacy lists the measures that keep frame sizes from revealing content (SPEC.md section 7). An end
// applies them to its own frames, and asks its peer to do the same. Decoding does not depend on them.
type Privacy struct {
	Isolate bool // Isolate keeps the payloads of some flows from being compared with those of others.
	Flows   bool // Flows keeps the payloads of any two flows from being compared.
	Pad     int  // Pad is the multiple of bytes to which frames are padded. See CheckPad.
}

// MaxPad is the largest padding step in bytes. One step still fits into a packet of the transport.
const MaxPad = 1 << 10

// CheckPad returns an error unless step is 0, which disables padding, or a valid power of two. The larger
// of two steps is then a multiple of the smaller.
func CheckPad(step int) error {
	if step != 0 && (step < 2 || step > MaxPad || step&(step-1) != 0) {
		return fmt.Errorf("%d: expected a power of two from 2 to %d bytes, or 0", step, MaxPad)
	}
	return nil
}

// Pad inserts zeros before the frame in dst[start:], until the total length is a multiple of step. The
// step must be valid according to CheckPad.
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

// privacyOf decodes the result of flags. It reduces a step above MaxPad to MaxPad.
func privacyOf(flags byte) Privacy {
	return Privacy{Isolate: flags&(1<<2) != 0, Flows: flags&(1<<3) != 0, Pad: min(1<<(flags>>4), MaxPad) &^ 1}
}
