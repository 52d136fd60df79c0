package cmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/engine/version"
	"sheaf/tools/sheaf/internal/cli"
)

// NewMan returns the subcommand with which packages get their man pages. Cobra's own
// generator would take the help for Markdown, and link a parser of that into the gateway.
func NewMan() *cobra.Command {
	return &cobra.Command{
		Use:    "man FOLDER",
		Short:  "Write a man page for each command",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(cmd *cobra.Command, args []string) error { return writeManPages(args[0], cmd.Root()) },
	}
}

// writeManPages writes the pages of a command and of all below it, in man(7).
func writeManPages(folder string, cmd *cobra.Command) error {
	var options, commands strings.Builder
	option := func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, text := pflag.UnquoteUsage(f)
		if d := flagDefault(f); d != "" {
			text += " (default " + d + ")"
		}
		fmt.Fprintf(&options, ".TP\n\\fB%s\\fR \\fI%s\\fR\n%s\n", roff(flagNames(f)), roff(value), roff(text))
	}
	cmd.LocalFlags().VisitAll(option)
	cmd.InheritedFlags().VisitAll(option)
	for _, sub := range cmd.Commands() {
		if !sub.IsAvailableCommand() {
			continue
		}
		fmt.Fprintf(&commands, ".TP\n.BR %s (8)\n%s\n", roff(manName(sub)), roff(sub.Short))
		if err := writeManPages(folder, sub); err != nil {
			return err
		}
	}
	also := ".I /usr/share/doc/sheaf/README.md"
	if cmd.HasParent() {
		also = ".BR " + roff(manName(cmd.Parent())) + " (8),\n" + also
	}
	page := fmt.Sprintf(".TH %s 8 \"\" \"sheaf %s\"\n.nh\n.ad l\n", strings.ToUpper(manName(cmd)), version.Number)
	for _, section := range [][2]string{
		{"NAME", roff(manName(cmd) + " - " + cmd.Short)},
		{"SYNOPSIS", roff(cmd.UseLine())},
		{"DESCRIPTION", roff(cmp.Or(cmd.Long, cmd.Short))},
		{"ALIASES", roff(strings.Join(cmd.Aliases, ", "))},
		{"COMMANDS", commands.String()},
		{"OPTIONS", options.String()},
		{"EXAMPLES", roff(cmd.Example)},
		{"SEE ALSO", also},
	} {
		if text := strings.TrimRight(section[1], "\n"); text != "" {
			page += ".SH " + section[0] + "\n" + text + "\n"
		}
	}
	path := filepath.Join(folder, manName(cmd)+".8")
	if err := cli.CheckOutput(path, cli.OutputKind{Name: "a man page", Matches: isManPage}); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, []byte(page), 0o644)
}

// isManPage reports whether a file begins with a title line, as those of writeManPages do.
func isManPage(file io.Reader) bool {
	const title = ".TH "
	head, _ := io.ReadAll(io.LimitReader(file, int64(len(title)))) // An unreadable file matches nothing.
	return string(head) == title
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// roff returns text such that it is shown, and can be pasted, as it is. Indented lines are not filled.
func roff(text string) string {
	lines := strings.Split(strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`,
		"`", `\(ga`, "^", `\(ha`, "~", `\(ti`, "\t", "  ").Replace(text), "\n")
	for i, line := range lines {
		switch {
		case strings.HasPrefix(line, "."):
			lines[i] = `\&` + line
		case strings.HasPrefix(line, " "):
			lines[i] = ".nf\n" + line + "\n.fi"
		}
	}
	return strings.Join(lines, "\n")
}

// flagNames returns the spellings of a flag, such as "-c, --config".
func flagNames(f *pflag.Flag) string {
	if f.Shorthand == "" {
		return "--" + f.Name
	}
	return "-" + f.Shorthand + ", --" + f.Name
}

// flagDefault returns the default value of a flag, or "" if it is the zero value.
func flagDefault(f *pflag.Flag) string {
	switch f.DefValue {
	case "0", "0s", "false", "[]":
		return ""
	}
	return f.DefValue
}
