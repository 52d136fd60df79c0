package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func manPage(cmd *cobra.Command) string {
	return strings.ReplaceAll(cmd.CommandPath(), " ", "-") + ".8"
}

func TestManPagesHaveEveryCommandAndFlag(t *testing.T) {
	folder := t.TempDir()
	if code := run([]string{"man", folder}, nil, io.Discard, t.Output()); code != cli.ExitOK {
		t.Fatalf("exit code %d", code)
	}
	for left := []*cobra.Command{newRoot()}; len(left) > 0; left = append(left[1:], left[0].Commands()...) {
		cmd := left[0]
		page, err := os.ReadFile(filepath.Join(folder, manPage(cmd)))
		if (err != nil) != cmd.Hidden {
			t.Errorf("reading the man page of %s gives %v, want a page exactly if the command is not hidden", cmd.CommandPath(), err)
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && !strings.Contains(string(page), strings.ReplaceAll("--"+f.Name, "-", `\-`)+`\fR`) {
				t.Errorf("%s lacks --%s", cmd.CommandPath(), f.Name)
			}
		})
	}
}

func TestSwitchesAreListedWithoutAValue(t *testing.T) {
	folder := t.TempDir()
	sheaf(t, nil, "man", folder)
	for left := []*cobra.Command{newRoot()}; len(left) > 0; left = append(left[1:], left[0].Commands()...) {
		cmd := left[0]
		page, _ := os.ReadFile(filepath.Join(folder, manPage(cmd))) // A hidden command has none.
		text := sheaf(t, nil, append(strings.Fields(cmd.CommandPath())[1:], "--help")...).Stdout + string(page)
		if !strings.Contains(text, "--help   ") || strings.Contains(text, "[=true") || strings.Contains(text, "(default false)") {
			t.Errorf("%s: want --help and the other switches listed without a value:\n%s", cmd.CommandPath(), text)
		}
	}
}

func TestGroupsShareTheirVerbs(t *testing.T) {
	folder := t.TempDir()
	sheaf(t, nil, "man", folder)
	for _, group := range []string{"peer", "identity", "route", "port"} {
		for verb, aliases := range map[string][]string{"list": {"ls"}, "remove": {"del", "rm"}} {
			for _, word := range append(aliases, verb) {
				expectOutput(t, cli.ExitOK, "Usage:\n  sheaf "+group+" "+verb, group, word, "--help")
			}
			expectOutput(t, cli.ExitOK, verb+"\t", "__complete", group, verb[:2])
			page := clitest.ReadText(t, filepath.Join(folder, "sheaf-"+group+"-"+verb+".8"))
			clitest.WantWords(t, page, ".SH ALIASES "+strings.Join(aliases, ", "))
		}
	}
}
