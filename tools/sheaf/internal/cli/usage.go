package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func init() { cobra.AddTemplateFunc("flagUsages", flagUsages) }

// usageTemplate is cobra's own, except that it lists the flags with flagUsages.
var usageTemplate = strings.ReplaceAll(new(cobra.Command).UsageTemplate(), ".FlagUsages", " | flagUsages")

// flagUsages is like [pflag.FlagSet.FlagUsages], but does not print "[=true|false]" after each switch.
func flagUsages(flags *pflag.FlagSet) string {
	shown := pflag.NewFlagSet("", pflag.ContinueOnError)
	shown.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) {
		f = new(*f)
		if f.Value.Type() == "bool" {
			f.Value = switchValue{f.Value}
		}
		shown.AddFlag(f)
	})
	return shown.FlagUsages()
}

// A switchValue has the type of switch that pflag lists without a value.
type switchValue struct{ pflag.Value }

func (switchValue) Type() string     { return "boolfunc" }
func (switchValue) IsBoolFlag() bool { return true }
