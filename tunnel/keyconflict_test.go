package tunnel

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A step is a letter for the instance and digits for the lane's number. With "!" the connection
// is silent before that lane, and with "~" a long time passes.
func TestKeyConflict(t *testing.T) {
	const s = time.Second
	for steps, want := range map[string]time.Duration{
		"a1 a2 a5 a6 a7 a8":                 0,
		"a1 a4 b4 c4 d4 e4 f1":              0,
		"a1 b1 a5 b5":                       0,
		"a1 b1 a5 b5 a6":                    5 * s,
		"a1 b1 a5 b5 a6 b6 a7":              25 * s,
		"a1 b1 a5 b5 a6 a7 a8 a9":           625 * s,
		"a1 b1 a5 b5 a6 a7 a8 a9 a10 a11":   maxConflictPause,
		"a1 b1 a5 b5 a6 c2":                 0,
		"a1 b1 a5 b5 a6 c5":                 25 * s,
		"a1 b1 a5 b5 a6 a7! a8":             0,
		"a1 b1 a5 b5 a6 a7! b6":             25 * s,
		"a1 b1 a5 b5 a6 a7 a8 a9~ b6":       0,
		"a1 b1 a5 b5 a6 a7 a8 a9~ b6 a10":   5 * s,
		"a1 b5~ c5~ d5~ e5~ f5~ g5~ h5~ i5": 0,
	} {
		var c keyConflict
		var got time.Duration
		now, from := time.Unix(1e9, 0), new(net.UDPAddr)
		for step := range strings.FieldsSeq(steps) {
			if strings.HasSuffix(step, "~") {
				now = now.Add(time.Hour)
			}
			got = 0
			number, _ := strconv.Atoi(strings.TrimRight(step[1:], "!~"))
			err := c.enter(now, header{instance: [8]byte{step[0]}, epoch: uint64(number)}, from, c.holder[0] != 0 && !strings.HasSuffix(step, "!"))
			if d, ok := errors.AsType[*Deferral](err); ok {
				got = d.RetryAfter
			}
		}
		if got != want || (c.rival(now.Add(got*5/4)) != nil) != (want > 0) || c.rival(now.Add(time.Hour)) != nil {
			t.Errorf("%s: the last must wait %v, want %v; %+v", steps, got, want, c)
		}
	}
}
