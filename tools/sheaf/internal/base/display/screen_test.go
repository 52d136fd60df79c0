package display

import (
	"bytes"
	"testing"
)

func TestClip(t *testing.T) {
	for _, test := range []struct {
		text          string
		width, height int
		want          string
	}{
		{"a\nb\n", 80, 24, "a\nb\n"},
		{"äöü\nabcd\n", 3, 24, "äöü\nab…\n"},
		{"1\n2\n3\n4\n", 80, 5, "1\n2\n3\n4\n"},
		{"1\n2\n3\n4\n", 80, 4, "1\n2\n(2 lines more; enlarge the window or omit --watch)\n"},
		{"1\n2\n", 80, 1, "1\n2\n"}, {"1\n2\n", 0, 0, "1\n2\n"},
	} {
		if got := clip(test.text, test.width, test.height); got != test.want {
			t.Errorf("%q to %dx%d: %q, want %q", test.text, test.width, test.height, got, test.want)
		}
	}
}

// TestScreen draws on what is a terminal as far as it is told.
func TestScreen(t *testing.T) {
	var out bytes.Buffer
	s := &Screen{w: &out, fd: 1 << 20} // no such file: its size is not known
	if err := s.Redraw("one\ntwo\n"); err != nil {
		t.Fatal(err)
	}
	if want := "\x1b[Hone\x1b[K\ntwo\x1b[K\n\x1b[J"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
	if NewScreen(&out).fd != -1 {
		t.Error("a buffer is taken for a terminal")
	}
}
