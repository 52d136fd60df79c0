package cmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine/fleet/siteidentity"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/identities"
)

func newIdentityList(h *identityHub) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list [SITE]", Aliases: []string{"ls"}, Short: "List the identities and their expiry times",
		Long: `List the identities of all sites, or of one. An ID is the start of the certificate's
SHA-256 fingerprint. Keys are never printed.`,
		Example: `  sudo sheaf identity list plant-7`,
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one line of JSON per identity")
	return h.bind(cmd, func(args []string) (err error) {
		var holders []siteidentity.Holder
		switch len(args) {
		case 0:
			holders, err = identities.Holders(h.cfg)
		case 1:
			holders, err = h.find(args[0])
		default:
			return cli.UsageError(cmd, fmt.Errorf("expected at most one site, not %d", len(args)))
		}
		rows, errs := identities.Rows(h.store, holders)
		err = errors.Join(append(errs, err)...)
		switch w := cmd.OutOrStdout(); {
		case asJSON:
			for _, row := range rows {
				if err := json.NewEncoder(w).Encode(row); err != nil {
					return err
				}
			}
		case len(rows) > 0:
			writeIdentities(w, rows)
		case err == nil:
			fmt.Fprintln(w, "There are no identities.")
		}
		return err
	})
}

func writeIdentities(w io.Writer, rows []identities.Row) {
	t := display.NewTable("site", "id", "state", "expires", "subject")
	t.SetKeys(0, 1)
	for _, row := range rows {
		state := "active"
		if time.Now().After(row.Expires) {
			state = "expired"
		} else if !row.Joined {
			state = "invited"
		}
		t.Add(row.Site, row.ID, state, row.Expires.Local().Format("2006-01-02 15:04 MST"), display.OneLine(row.Subject))
	}
	t.Write(w)
	for _, row := range rows {
		if row.Users != nil && len(row.Users.Devices) > 0 {
			fmt.Fprintf(w, "%s %s: allowed for %s\n", row.Site, row.ID, identities.DescribeUsers(row.Users))
		}
	}
}
