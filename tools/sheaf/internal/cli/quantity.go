package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/internal/base/quantity"
)

// A quantityValue is the value of a flag that takes a size, a duration or a price.
type quantityValue struct {
	pflag.Value
	text string // text is the argument as it was written.
}

func (v *quantityValue) Set(s string) error {
	v.text = s
	return v.Value.Set(s)
}

// MarkQuantities makes the named flags warn about an ambiguous number, as [Duration] and [Size] do.
func MarkQuantities(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		f := flags.Lookup(name)
		f.Value = &quantityValue{Value: f.Value}
	}
}

// warnOfAmbiguity prints a warning for each flag with a value such as "1.500 GB".
func warnOfAmbiguity(cmd *cobra.Command, _ []string) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		v, ok := f.Value.(*quantityValue)
		if !ok {
			return
		}
		if err := quantity.CheckPoints(v.text); err != nil {
			cmd.PrintErrf("sheaf: warning: --%s %q is read with a decimal point, but %v\n", f.Name, v.text, err)
		}
	})
}
