package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/tools/sheaf/internal/base/display"
)

// helpWidth is the number of columns that all help fits.
const helpWidth = 80

// fitHelp lays out the help of every command, so that its texts may have lines of any length. The flag --help shows
// only the first paragraph of a subcommand's description, and the command "help" shows all.
func fitHelp(root *cobra.Command) {
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if summary, _, hasMore := strings.Cut(cmd.Long, "\n\n"); hasMore &&
			cmd.HasParent() && cmd.Flags().Changed("help") {
			name := strings.TrimPrefix(cmd.CommandPath(), root.Name()+" ")
			cmd.Long = fmt.Sprintf("%s\n\nFor the details, run \"%s help %s\".", summary, root.Name(), name)
		}
		var help strings.Builder
		out := cmd.OutOrStdout()
		cmd.SetOut(&help)
		printHelp(cmd, args)
		cmd.SetOut(out)
		fmt.Fprint(out, display.FitHelp(help.String(), helpWidth))
	})
}

// listSwitchesPlainly keeps the help from printing "[=true|false]" after each switch.
//
// It wraps cobra's usage function instead of setting a template. A program that can execute a
// template keeps every exported method, which would make the slim build a fifth larger.
func listSwitchesPlainly(root *cobra.Command) {
	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		originals := make(map[*pflag.Flag]pflag.Value)
		wrap := func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				originals[f] = f.Value
				f.Value = switchValue{f.Value}
			}
		}
		cmd.LocalFlags().VisitAll(wrap)
		cmd.InheritedFlags().VisitAll(wrap)
		err := printUsage(cmd)
		for f, value := range originals {
			f.Value = value
		}
		return err
	})
}

// A switchValue has the type of switch that pflag lists without a value.
type switchValue struct{ pflag.Value }

func (switchValue) Type() string     { return "boolfunc" }
func (switchValue) IsBoolFlag() bool { return true }
