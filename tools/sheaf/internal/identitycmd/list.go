package identitycmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"sheaf/internal/store/siteidentity"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
)

// A Row describes an identity without its key.
type Row struct {
	Site        string    `json:"site"`
	Joined      bool      `json:"joined"`
	ID          string    `json:"id"`
	Fingerprint string    `json:"sha256"`
	Subject     string    `json:"subject"`
	Expires     time.Time `json:"expires"`
}

// Rows describes the identities that can be read, and returns an error for each of the others.
func Rows(store siteidentity.Store, holders []siteidentity.Holder) (rows []Row, errs []error) {
	for _, h := range holders {
		all, err := store.Load(h)
		if errors.Is(err, fs.ErrPermission) { // Every other site would have the same error.
			return rows, append(errs, err)
		} else if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", h.Site, err))
		}
		for _, id := range all {
			leaf, err := id.Leaf()
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: identity %v: %w", h.Site, id, err))
				continue
			}
			rows = append(rows, Row{
				Site: h.Site, Joined: h.Expires.IsZero(), ID: id.String(), Fingerprint: id.Fingerprint().String(),
				Subject: leaf.Subject.String(), Expires: leaf.NotAfter,
			})
		}
	}
	return rows, errs
}

func newList(h *hub) *cobra.Command {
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
			holders, err = Holders(h.cfg)
		case 1:
			holders, err = h.find(args[0])
		default:
			return cli.UsageError(cmd, fmt.Errorf("expected at most one site, not %d", len(args)))
		}
		rows, errs := Rows(h.store, holders)
		err = errors.Join(append(errs, err)...)
		switch w := cmd.OutOrStdout(); {
		case asJSON:
			for _, row := range rows {
				if err := json.NewEncoder(w).Encode(row); err != nil {
					return err
				}
			}
		case len(rows) > 0:
			writeTable(w, rows)
		case err == nil:
			fmt.Fprintln(w, "There are no identities.")
		}
		return err
	})
}

func writeTable(w io.Writer, rows []Row) {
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
}
