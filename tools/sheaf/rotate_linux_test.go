package main

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
)

func TestRotateKeyAsksBeforeItVoidsAToken(t *testing.T) {
	for name, c := range map[string]struct {
		flags, typed           string
		noToken, asks, rotates bool
	}{
		"enter":    {typed: "\n", asks: true},
		"yes":      {typed: "y\n", asks: true, rotates: true},
		"flag":     {flags: "--yes", typed: "n\n", rotates: true},
		"no token": {typed: "n\n", noToken: true, rotates: true},
		"script":   {rotates: true},
	} {
		h := newStoppedHub(t, "")
		config, key := filepath.Join(h.dir, "sheaf.toml"), filepath.Join(h.dir, "key")
		clitest.WriteText(t, config, strings.Replace(clitest.ReadText(t, config), `"off"`, `"control"`, 1))
		if !c.noToken {
			h.sheaf("invite pump --uses 500", true)
		}
		var input io.Reader = strings.NewReader("")
		if c.typed != "" {
			input = clitest.Terminal(t, c.typed)
		}
		before := clitest.ReadText(t, key)
		got := sheaf(t, input, append(strings.Fields("rotate-key "+c.flags), "-c", config)...)
		asked, rotated := strings.Contains(got.Stderr, "pump: 500 uses left"), clitest.ReadText(t, key) != before
		if asked != c.asks || rotated != c.rotates || (got.Code == 0) != c.rotates {
			t.Errorf("%s: asked: %v, rotated: %v, with %+v", name, asked, rotated, got)
		}
		if rotated && !c.noToken {
			clitest.WantWords(t, got.Stdout, "1 unused token as old-key")
		}
	}
}
