package wire

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"
)

// TestEcho checks the examples of SPEC.md section 13, and all their prefixes.
func TestEcho(t *testing.T) {
	for want, e := range map[string]Echo{
		"0300000007":                             {ID: 7},
		"04000000070000018bcfe5680005dc03312e30": {Reply: true, ID: 7, Clock: 1_700_000_000_000, MTU: 1500, Program: "1.0"},
	} {
		b := AppendEcho(nil, e)
		if got, n, err := ParseEcho(append(b, 9)); hex.EncodeToString(b) != want || got != e || n != len(b) || err != nil {
			t.Errorf("%x is read as %+v, %d, %v", b, got, n, err)
		}
		for n := 1; n < len(b); n++ {
			if _, _, err := ParseEcho(b[:n]); err != ErrShort {
				t.Errorf("parsing the incomplete echo %x gives %v, want ErrShort", b[:n], err)
			}
		}
		if _, _, err := ParseFrame(b); !errors.Is(err, ErrFrame) {
			t.Errorf("%x may be a frame: %v", b, err)
		}
	}
	if _, n, err := ParseEcho(AppendFrame(nil, Frame{})); n != 0 || err != nil {
		t.Errorf("a frame: %d, %v", n, err)
	}
}

func TestEchoProgram(t *testing.T) {
	longest := strings.Repeat("x", maxProgram)
	for said, want := range map[string]string{"": "", longest: longest, longest + "y": longest, "\x1b[2J\n\xff": "?[2J??"} {
		if got, _, err := ParseEcho(AppendEcho(nil, Echo{Reply: true, Program: said})); got.Program != want || err != nil {
			t.Errorf("the program %q arrives as %q, %v, want %q", said, got.Program, err, want)
		}
	}
	b := AppendEcho(nil, Echo{Reply: true})
	b[len(b)-1] = maxProgram + 1
	if _, _, err := ParseEcho(b); !errors.Is(err, ErrFrame) {
		t.Errorf("too long: %v", err)
	}
}
