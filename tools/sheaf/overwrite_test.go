//go:build !slim

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// Each command that writes a file which the user names must leave a file of another kind alone.
func TestNoCommandOverwritesAnotherKindOfFile(t *testing.T) {
	const notes = "These are my notes.\n"
	victim := clitest.TempFile(t, "sheaf.8", []byte(notes))
	capture := filepath.Join("..", "..", "testdata", "odd.pcap")
	for _, args := range [][]string{
		{"replay", "--html", victim, capture},
		{"replay", "--out", victim, capture},
		{"man", filepath.Dir(victim)},
		{"keygen", victim},
		{"set", "-c", victim, "window=1ms"},
		{"rotate-key", "-c", victim},
	} {
		got := sheaf(t, strings.NewReader(""), args...)
		if got.Code == cli.ExitOK || !strings.Contains(got.Stderr, victim) || clitest.ReadText(t, victim) != notes {
			t.Fatalf("%q gives %+v, want a failure that names the file and leaves it unchanged", args, got)
		}
	}
}
