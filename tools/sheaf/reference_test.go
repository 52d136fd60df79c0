package main

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/tools/sheaf/internal/clitest"
)

const referenceHeader = `# Command reference

<!-- Generated from the help texts by: go test ./tools/sheaf -run TestCommandReference -update -->

Every command accepts --help. Errors go to standard error, and exit code 2 means that the command
line or a file was invalid. Control characters in names, topics and paths are printed as escapes.

| Command | Purpose |
|---|---|
`

// TestCommandReference checks that docs/commands.md matches the commands and their flags.
func TestCommandReference(t *testing.T) {
	root := newRoot()
	root.InitDefaultCompletionCmd()
	var index, sections strings.Builder
	for _, cmd := range root.Commands() {
		if cmd.IsAvailableCommand() {
			fmt.Fprintf(&index, "| [%s](#%s) | %s |\n", cmd.CommandPath(), manName(cmd), cmd.Short)
			writeReference(&sections, cmd, "##")
		}
	}
	clitest.GoldenFile(t, "../../docs/commands.md", referenceHeader+index.String()+sections.String())
}

// writeReference writes the Markdown sections of a command and its subcommands.
func writeReference(w io.Writer, cmd *cobra.Command, heading string) {
	markdown := strings.NewReplacer("|", `\|`, "*", `\*`, "<", `\<`).Replace
	var flags strings.Builder
	row := func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		fmt.Fprintf(&flags, "| `%s` | %s | %s |\n", strings.TrimSpace(flagNames(f)+" "+value), flagDefault(f), markdown(usage))
	}
	cmd.LocalFlags().VisitAll(row)
	cmd.InheritedFlags().VisitAll(row)
	fmt.Fprintf(w, "\n%s %s\n\nUsage: `%s`\n\n%s\n", heading, cmd.CommandPath(), cmd.UseLine(), markdown(strings.TrimSpace(cmd.Long)))
	if flags.Len() > 0 {
		fmt.Fprintf(w, "\n| Flag | Default | Description |\n|---|---|---|\n%s", &flags)
	}
	if cmd.Example != "" {
		fmt.Fprint(w, "\nExamples:\n\n")
		for line := range strings.Lines(cmd.Example) {
			fmt.Fprintf(w, "- `%s`\n", strings.TrimSpace(line))
		}
	}
	for _, sub := range cmd.Commands() {
		if cmd.Name() == "completion" { // Cobra's long help for each shell adds nothing here.
			fmt.Fprintf(w, "\n- `%s`\n", sub.CommandPath())
		} else if sub.IsAvailableCommand() {
			writeReference(w, sub, heading+"#")
		}
	}
}
