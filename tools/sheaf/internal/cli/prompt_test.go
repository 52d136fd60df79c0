package cli

import (
	"io"
	"strings"
	"testing"
)

func TestPrompt(t *testing.T) {
	for _, empty := range []Answer{DefaultYes, DefaultNo} {
		agree := Prompt(strings.NewReader("\nmaybe\n No\nYES\n"), io.Discard, empty)
		for i, want := range []bool{bool(empty), false, true, false} {
			if agree("") != want {
				t.Errorf("with the default %v, answer %d is not %v", empty, i, want)
			}
		}
	}
}
