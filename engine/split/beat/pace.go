package beat

import (
	"math"
	"time"
)

// Never is later than any reading of the clock.
const Never time.Duration = math.MaxInt64

// A pace is the time between repeated beats, or 0 for none. Less one, it has four bits of exponent and three of mantissa.
// The shortest pace is a second, so a peer cannot keep a gateway busy for free.
type pace uint8

const (
	minPace  pace = 1
	maxPace  pace = 0x7f
	paceUnit      = time.Second / 8
)

// duration returns the time of a pace that is not 0.
func (p pace) duration() time.Duration {
	mantissa, exponent := 8+(p-1)%8, (p-1)/8
	return time.Duration(mantissa) << exponent * paceUnit
}

// paceFor returns the pace for a host that keeps such silences, or 0 if they are too short. The margin of a quarter
// covers late timers, and pauses while the link is probed.
func paceFor(silence time.Duration) pace {
	p := pace(0)
	for p < maxPace && (p+1).duration() <= silence-silence/4 {
		p++
	}
	return p
}

// interval returns about the silence from which paceFor has derived the pace, or 0 without a pace.
func (p pace) interval() time.Duration {
	if p == 0 {
		return 0
	}
	return p.duration() * 11 / 8
}
