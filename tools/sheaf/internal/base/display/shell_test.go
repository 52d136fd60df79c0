package display

import "testing"

func TestShellQuote(t *testing.T) {
	for s, want := range map[string]string{"": "''", "/etc/a.toml": "/etc/a.toml", "a $b;c": "'a $b;c'", "it's": `'it'\''s'`} {
		if got := ShellQuote(s); got != want {
			t.Errorf("%q: got %s, want %s", s, got, want)
		}
	}
}
