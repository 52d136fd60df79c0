//go:build slim

package inspect

import (
	"errors"

	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/frameview"
)

// New returns a hidden command, which only says that the slim build has no inspect.
func New(func(*cobra.Command) frameview.Player) *cobra.Command {
	return &cobra.Command{
		Use: "inspect", Hidden: true, DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return errors.New("the slim build cannot inspect frames; use the full build")
		},
	}
}
