package cmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/engine/fleet/replica"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/identities"
)

func newIdentityAdd(h *identityHub) *cobra.Command {
	var files identities.Files
	cmd := &cobra.Command{
		Use: "add SITE", Short: "Give a site further identities",
		Long: `Copy certificates and their keys to the hub's store. Repeat both flags for several
devices. Adding the same certificate again succeeds.

A site with one identity uses it for clients without TLS, if they run on its gateway's
host or at an address that --device or "sheaf identity allow" has named. With several,
each device must present its own certificate. So it must at a site that has
strict_identities, which a new site gets when it joins with --tls.`,
		Example: `  sudo sheaf identity add pump-12 --certificate device.crt --key device.key`,
	}
	files.AddFlags(cmd.Flags())
	return h.bind(cmd, func(args []string) error {
		if len(args) != 1 {
			return cli.UsageError(cmd, fmt.Errorf("expected one site, not %d", len(args)))
		}
		added, err := files.Read(cmd, h.cfg)
		if err != nil {
			return err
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
		all, err := h.store.Add(holders[0], added, files.Devices...)
		if err != nil {
			return err
		}
		for _, id := range added {
			fmt.Fprintf(cmd.OutOrStdout(), "Added identity %v.\n", id)
		}
		identities.WriteCount(cmd.OutOrStdout(), cli.Shell(cmd), holders[0], all)
		return nil
	})
}

func newIdentityRenew(h *identityHub) *cobra.Command {
	var files identities.Files
	cmd := &cobra.Command{
		Use: "renew SITE [ID]", Short: "Replace one of a site's identities",
		Long: `Replace an identity in one step. If the site has several, name the old one with an ID
from "sheaf identity list". The hosts that could use the old identity can use the new one.

A device that uses TLS must present the new certificate from then on. To avoid a gap,
add the new identity, update the device, and then remove the old identity.`,
		Example: `  sudo sheaf identity renew plant-7 --certificate new.crt --key new.key`,
	}
	files.AddFlags(cmd.Flags())
	return h.bind(cmd, func(args []string) error {
		if len(args) < 1 || len(args) > 2 || len(files.Certificates) > 1 {
			return cli.UsageError(cmd, errors.New("expected a site, at most one ID, and one certificate"))
		}
		added, err := files.Read(cmd, h.cfg)
		if err != nil {
			return err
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
		err = h.store.Update(holders[0], func(all []siteidentity.Identity) ([]siteidentity.Identity, error) {
			users, usersErr := siteidentity.UsersOf(all).With(files.Devices)
			kept, err := withoutIdentities(all, args[0], args[1:])
			kept = siteidentity.Put(kept, added[0])
			siteidentity.SetUsers(kept, users)
			return kept, errors.Join(err, usersErr)
		})
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "Renewed the identity of %s. New connections use %v.\n",
			args[0], added[0])
		return err
	})
}

func newIdentityRemove(h *identityHub) *cobra.Command {
	var everything bool
	cmd := &cobra.Command{
		Use: "remove SITE [ID...]", Aliases: []string{"del", "rm"}, Short: "Delete identities of a site",
		Long: `Delete certificates and their keys from the hub's store. If the site has several, name
them with IDs from "sheaf identity list", or use --all. Open connections stay, so also
revoke the certificate at the broker if its device is no longer trusted.`,
		Example: `  sudo sheaf identity remove plant-7 3f9a51c07be2`,
	}
	cmd.Flags().BoolVar(&everything, "all", false, "delete all identities of the site")
	return h.bind(cmd, func(args []string) error {
		if len(args) == 0 || (everything && len(args) > 1) {
			return cli.UsageError(cmd, errors.New("expected a site, and either IDs or --all"))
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
		var kept []siteidentity.Identity
		if everything {
			for _, holder := range holders {
				err = errors.Join(err, h.store.Delete(holder))
			}
		} else {
			err = h.store.Update(holders[0], func(all []siteidentity.Identity) (_ []siteidentity.Identity, err error) {
				kept, err = withoutIdentities(all, args[0], args[1:])
				return kept, err
			})
		}
		if err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), "Removed. Open connections stay until they are closed.")
		identities.WriteCount(cmd.OutOrStdout(), cli.Shell(cmd), holders[0], kept)
		return nil
	})
}

// withoutIdentities returns the identities that the IDs do not name. An ID is the start of a fingerprint. It
// may be omitted if there is only one identity.
func withoutIdentities(all []siteidentity.Identity, site string, ids []string) ([]siteidentity.Identity, error) {
	switch {
	case len(all) == 0:
		return nil, advice.Errorf(`%s has no identity; see "%s"`, site, advice.Here("sheaf identity add"))
	case len(ids) == 0 && len(all) > 1:
		return nil, advice.Errorf(`%s has %d identities: name one with an ID from "%s"`,
			site, len(all), advice.Here("sheaf identity list", site))
	case len(ids) == 0:
		return nil, nil
	}
	kept := slices.Clone(all)
	for _, text := range ids {
		prefix := strings.ToLower(strings.ReplaceAll(text, ":", ""))
		named := func(id siteidentity.Identity) bool { return strings.HasPrefix(id.Fingerprint().String(), prefix) }
		switch i := slices.IndexFunc(all, named); {
		case i < 0 || prefix == "":
			return nil, advice.Errorf(`%s has no identity %q; see "%s"`,
				site, text, advice.Here("sheaf identity list", site))
		case slices.ContainsFunc(all[i+1:], named):
			return nil, fmt.Errorf("several identities of %s start with %q: give more digits", site, text)
		}
		kept = slices.DeleteFunc(kept, named)
	}
	return kept, nil
}
