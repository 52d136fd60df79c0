package cmd

import "testing"

func TestRoffShowsTextAsItIs(t *testing.T) {
	if got, want := roff(".so x\n'a\\\n  -c"), "\\&.so x\n\\(aqa\\e\n.nf\n  \\-c\n.fi"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
