package display

import "testing"

func TestWrap(t *testing.T) {
	for text, want := range map[string]string{
		"a  b   c   d\n\n":           "a  b   c   d\n\n",
		"one two three four\n":       "one two\nthree four\n",
		"  one two three four\n":     "  one two\n    three\n    four\n",
		"  sudo sheaf set a\n":       "  sudo \\\n    sheaf \\\n    set a\n",
		"  sudo a 'b c d e f'\n":     "  sudo a \\\n    'b c d e f'\n",
		"  sheaf a # b c d":          "  sheaf \\\n    a # b c d",
		`see "sheaf peer list" now`:  "see\n\"sheaf peer list\"\nnow",
		"so run: sheaf peer list":    "so\nrun: sheaf peer list",
		"a-very-long-word ends here": "a-very-long-word\nends here",
		"  a-very-long-word \n":      "  a-very-long-word \n",
		"温度温度 温度温度\n":                "温度温度\n温度温度\n",
	} {
		if got := Wrap(text, 12); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
