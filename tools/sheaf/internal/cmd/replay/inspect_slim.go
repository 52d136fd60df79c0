//go:build slim

package replay

import (
	"errors"

	"github.com/spf13/cobra"
)

// NewInspect returns a hidden command, which only says that the slim build has no inspect.
func NewInspect() *cobra.Command {
	return &cobra.Command{
		Use: "inspect", Hidden: true, DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return errors.New("the slim build cannot inspect frames; use the full build")
		},
	}
}
