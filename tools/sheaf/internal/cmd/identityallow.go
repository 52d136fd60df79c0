package cmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"sheaf/engine/fleet/replica"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/identities"
)

func newIdentityAllow(h *identityHub) *cobra.Command {
	var only bool
	cmd := &cobra.Command{
		Use: "allow SITE [ADDRESS...]", Short: "Let devices use a site's only identity",
		Long: `Let the hosts at these addresses or prefixes use the site's only identity without TLS.
Give the addresses as they are at the site, before any map. The gateway's own host can
always use the identity. Other clients reach the broker without a certificate.

With --only, the addresses replace those that were allowed earlier. That also restricts
an identity that every host of its site can use.

Any host of the LAN can take a device's address. To require the device's key instead, see
"Strict identities" in docs/reference/fleet.md.`,
		Example: `  sudo sheaf identity allow plant-7 10.1.0.20
  sudo sheaf identity allow plant-7 --only`,
	}
	cmd.Flags().BoolVar(&only, "only", false, "allow no other devices than these, which may be none")
	return h.bind(cmd, func(args []string) error {
		if len(args) == 0 || (len(args) == 1 && !only) {
			return cli.UsageError(cmd, errors.New("expected a site, and addresses or --only"))
		}
		var devices cli.PrefixList
		for _, text := range args[1:] {
			if err := devices.Set(text); err != nil {
				return cli.UsageError(cmd, fmt.Errorf("%q: %w", text, err))
			}
		}
		lock, err := replica.LockHub(cmd.Context(), h.cfg)
		if err != nil {
			return err
		}
		defer lock.Release()
		holders, err := h.find(args[0])
		if err != nil {
			return err
		}
		var changed []siteidentity.Identity
		err = h.store.Update(holders[0], func(all []siteidentity.Identity) ([]siteidentity.Identity, error) {
			if len(all) == 0 {
				return nil, advice.Errorf(`%s has no identity; see "%s"`, args[0], advice.Here("sheaf identity add"))
			}
			users := siteidentity.UsersOf(all)
			if only {
				users = new(siteidentity.Users)
			}
			users, err := users.With(devices)
			siteidentity.SetUsers(all, users)
			changed = all
			return all, err
		})
		if err != nil {
			return err
		}
		identities.WriteCount(cmd.OutOrStdout(), cli.Shell(cmd), holders[0], changed)
		return nil
	})
}
