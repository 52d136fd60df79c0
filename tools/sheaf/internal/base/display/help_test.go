package display

import (
	"strings"
	"testing"
)

var fittedHelp = map[string]string{
	"exactly twenty wide.\nb\n":                          "exactly twenty wide.\nb\n",
	"exactly twenty-1 wide\nb\n\nc":                      "exactly twenty-1\nwide b\n\nc",
	"  key  one two three four\n       five\n  b    six": "  key  one two three\n       four five\n  b    six",
	"- one two three four five\n- six":                   "- one two three four\n  five\n- six",
	"Examples:\n  cat 'a b c d' --ef gh \\\n    i":       "Examples:\n  cat 'a b c d' \\\n      --ef gh i",
	"Examples:\n  # one two three four":                  "Examples:\n  # one two three\n  # four",
}

func TestFitHelp(t *testing.T) {
	for help, want := range fittedHelp {
		if got := FitHelp(help, 20); got != want {
			t.Errorf("%q: got %q, want %q", help, got, want)
		}
	}
}

func FuzzFitHelpKeepsTheText(f *testing.F) {
	for help := range fittedHelp {
		f.Add(help)
	}
	withoutLayout := strings.NewReplacer(" ", "", "\n", "", `\`, "", "#", "").Replace
	f.Fuzz(func(t *testing.T, help string) {
		if got := FitHelp(help, 20); withoutLayout(got) != withoutLayout(help) {
			t.Errorf("%q became %q", help, got)
		}
	})
}
