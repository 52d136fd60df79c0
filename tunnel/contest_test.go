package tunnel

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

// A step is a letter for the instance and a digit for the lane's number. With "!" the connection
// is silent before that lane, and with "~" a long time passes.
func TestContest(t *testing.T) {
	const s = time.Second
	for steps, want := range map[string]time.Duration{
		"a1 a2 a3 a4 a5 a6":                 0,
		"a1 a2 b1 b2 c1 c2 d1 d2 e1 e2":     0,
		"a1 b1 a3 b3":                       0,
		"a1 b1 a3 b3 a4":                    5 * s,
		"a1 b1 a3 b3 a4 b4 a5":              25 * s,
		"a1 b1 a3 b3 a4 a5 a6 a7":           625 * s,
		"a1 b1 a3 b3 a4 a5 a6 a7 a8 a9":     maxContestPause,
		"a1 b1 a3 b3 a4 c2":                 0,
		"a1 b1 a3 b3 a4 c3":                 25 * s,
		"a1 b1 a3 b3 a4 a5! a6":             0,
		"a1 b1 a3 b3 a4 a5! b4":             25 * s,
		"a1 b1 a3 b3 a4 a5 a6 a7~ b4":       0,
		"a1 b1 a3 b3 a4 a5 a6 a7~ b4 a8":    5 * s,
		"a1 b3~ c3~ d3~ e3~ f3~ g3~ h3~ i3": 0,
	} {
		var c contest
		var got time.Duration
		now, from := time.Unix(1e9, 0), new(net.UDPAddr)
		for step := range strings.FieldsSeq(steps) {
			if strings.HasSuffix(step, "~") {
				now = now.Add(time.Hour)
			}
			got = 0
			err := c.enter(now, header{instance: [8]byte{step[0]}, epoch: uint64(step[1] - '0')}, from, c.holder[0] != 0 && !strings.HasSuffix(step, "!"))
			if d, ok := errors.AsType[*Deferral](err); ok {
				got = d.RetryAfter
			}
		}
		if got != want || (c.rival(now.Add(got*5/4)) != nil) != (want > 0) || c.rival(now.Add(time.Hour)) != nil {
			t.Errorf("%s: the last must wait %v, want %v; %+v", steps, got, want, c)
		}
	}
}
