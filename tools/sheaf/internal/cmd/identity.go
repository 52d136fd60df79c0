package cmd

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/identities"
)

// NewIdentity returns the subcommand that manages the client certificates that a hub presents to a broker
// for its sites.
func NewIdentity() *cobra.Command {
	var h identityHub
	cmd := &cobra.Command{
		Use:   "identity",
		Short: "List, add, renew or remove the sites' certificates for a broker",
		Long: `An identity is a client certificate with its key. The hub stores it, and presents it
to the broker of an [[upstream]] table for the connections of one site. SITE is the
name of a peer, or of an invited site that has not joined yet.

Changes apply to new connections at once, without a reload. Open connections stay.

The hub keeps the identities in a directory, called the store. Its path is that of
peers_dir with .identities appended, which is usually /var/lib/sheaf/peers.identities.
` + system.Choose(`Only its owner can read it, and the gateway refuses a file that others can read. If a
command creates the store as root, it gives the store to the owner of the parent
directory. If that is not the gateway's user, change the owner of the store and its
files once.`, "It has the permissions of the parent directory.") + ` Keep the store out of git.

Identities belong to the site's tunnel key, so a later site with the same name or
address never gets them. They are deleted when you remove the site or revoke its
invitation, when that expires unused, or an hour after you delete the peer's file or
overwrite its fingerprint. New hardware that joins with invite --replace inherits them,
unless that invitation has its own certificates. When you rotate a site's key, keep both
fingerprints for at least a minute, so that the gateway copies the identities to the new
key.

A second hub needs the same [[upstream]] table and a copy of the store. Copy it as root
after each change, so that owners and modes are kept:

  cd /var/lib/sheaf && rsync -a --delete peers peers.identities hub-b:$PWD/`,
		Example: `  sudo sheaf identity list
  sudo sheaf identity add plant-7 --certificate device.crt --key device.key`,
		Args: cobra.ArbitraryArgs,
		RunE: cli.NeedSubcommand("list, add, allow, renew or remove"),
	}
	cmd.PersistentFlags().StringVarP(&h.path, "config", "c", cli.DefaultConfig(), "configuration `FILE`")
	cmd.AddCommand(newIdentityList(&h), newIdentityAdd(&h), newIdentityAllow(&h), newIdentityRenew(&h), newIdentityRemove(&h))
	return cmd
}

// An identityHub is the gateway that a subcommand of "sheaf identity" works on.
type identityHub struct {
	path  string
	cfg   *engine.Config
	store siteidentity.Store
}

// bind makes a command load the hub's configuration before it runs.
func (h *identityHub) bind(cmd *cobra.Command, run func(args []string) error) *cobra.Command {
	cmd.RunE = func(_ *cobra.Command, args []string) (err error) {
		if h.cfg, err = cli.LoadConfig(h.path); err != nil {
			return err
		}
		h.store = siteidentity.StoreOf(h.cfg)
		h.store.DeleteExpired(time.Now())
		return cli.SuggestRoot(run(args))
	}
	return cmd
}

// find returns the holders with a name. There is at least one, and a peer comes first.
func (h *identityHub) find(site string) ([]siteidentity.Holder, error) {
	all, err := identities.Holders(h.cfg)
	all = slices.DeleteFunc(all, func(holder siteidentity.Holder) bool { return holder.Site != site })
	if len(all) == 0 {
		return nil, errors.Join(advice.Errorf(
			`there is no peer %q, and no open invitation for a single site of that name; see "%s"`,
			site, advice.Here("sheaf peer list")), err)
	}
	return all, nil
}
