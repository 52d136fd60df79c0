package display

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func FuzzWriter(f *testing.F) {
	for _, s := range []string{"a\tb\n", "\x1b]0;title\a\r", "\u009b2J\x9b\x7f", "温度\u202e\U000e0041", "\\\u0085"} {
		f.Add(s, uint(1))
	}
	f.Fuzz(func(t *testing.T, s string, split uint) {
		var out bytes.Buffer
		w := NewWriter(&out)
		split %= uint(len(s) + 1)
		fmt.Fprint(w, s[:split])
		fmt.Fprint(w, s[split:])
		unsafe := func(r rune) bool { return !unicode.IsPrint(r) && r != '\n' && r != '\t' }
		if !utf8.Valid(out.Bytes()) || bytes.ContainsFunc(out.Bytes(), unsafe) {
			t.Errorf("%q was written as %q", s, &out)
		}
		if e := Escape(s); Escape(e) != e || strings.ContainsAny(e, layout) {
			t.Errorf("Escape(%q) = %q", s, e)
		}

		out.Reset()
		var back string
		err := errors.Join(json.NewEncoder(w).Encode(s), json.Unmarshal(out.Bytes(), &back))
		if err != nil || back != string([]rune(s)) {
			t.Errorf("the JSON string %q became %q: %v", s, back, err)
		}
	})
}
