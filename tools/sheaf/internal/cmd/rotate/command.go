// Package rotate implements "sheaf rotate-key", which replaces a hub's key without losing a site.
//
// A rotation has no state but the key file. While that holds more than one key, the first is the new
// one, and the hub presents the others to the peers that still expect them. Each step can be repeated.
package rotate

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"sheaf/internal/base/advice"
	"sheaf/internal/base/durable"
	"sheaf/tools/sheaf/internal/cli"
)

// New returns the subcommand.
func New() *cobra.Command {
	var path string
	var finish, force, yes bool
	cmd := &cobra.Command{
		Use:   "rotate-key",
		Short: "Replace a hub's key, and pass the new fingerprint to its sites",
		Long: `Give the hub a new key, and send its fingerprint to the sites with their settings. The
hub keeps the old key for the sites that still expect it, so those that are offline can
catch up. If "sheaf keygen --next" has prepared a key, that one is used.

Open tokens stop working, so in a terminal the command asks first if there are any.
Earlier backups lack the new key, so back up the hub after each step.

With --finish, wait for the connected sites to use the new key, and delete the old one.
That is refused while any site may still need it.

Both steps reload the gateway, or restart the packaged systemd service, which reads its
key only at start-up. Both can be repeated.

Four cases need more work:

  - A site that loses its stored settings, as with a read-only card or an older image,
    expects the old key again. Put the new fingerprint into its own file, on the card
    or in the image, before --finish.
  - If a peer does not take the hub's settings, put the new fingerprint into its file
    and reload it, before --finish.
  - If a site joined with its own --endpoint, set that address as the site's
    hub.endpoint before you begin.
  - With several hubs, rotate one key at a time, and copy that hub's [sites] table to
    the others.

The exit code is 0 if the step is in effect, 1 if sites are not ready or the gateway has
not applied everything, and 2 after an error.`,
		Example: `  sudo sheaf rotate-key
  sudo sheaf rotate-key --finish`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if force && !finish {
				return cli.UsageError(cmd, errors.New("--force needs --finish"))
			}
			defer durable.LockDir(cmd.Context(), path)()
			r, err := open(path, cmd.OutOrStdout())
			switch {
			case err != nil:
			case finish:
				err = r.finish(cmd.Context(), force)
			default:
				err = r.begin(cmd.Context(), consentOf(cmd, yes))
			}
			if errors.Is(err, fs.ErrPermission) {
				return fmt.Errorf("%w; %s", err, advice.TrySudo())
			}
			return err
		},
	}
	cli.ConfigFlag(cmd, &path)
	cmd.Flags().BoolVar(&finish, "finish", false, "delete the old key, once every site has the new fingerprint")
	cmd.Flags().BoolVar(&force, "force", false, "with --finish, delete it even if sites lose their connection")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "void open tokens without asking")
	return cmd
}

// consentOf asks the user only in a terminal, so that scripts never wait for an answer.
func consentOf(cmd *cobra.Command, yes bool) consent {
	if yes || !cli.IsTerminal(cmd.InOrStdin()) {
		return func(string) bool { return true }
	}
	return cli.Prompt(cmd.InOrStdin(), cmd.ErrOrStderr(), cli.DefaultNo)
}
