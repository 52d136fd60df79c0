// Package identities reads and describes the client certificates that a hub presents to a broker for its sites.
package identities

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/engine"
	"sheaf/internal/store/siteidentity"
	"sheaf/tools/sheaf/internal/cli"
)

// Files holds the flags --certificate and --key, which "sheaf invite" has too.
type Files struct{ Certificates, Keys []string }

// AddFlags defines the flags.
func (f *Files) AddFlags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.Certificates, "certificate", nil,
		"`FILE` with a client certificate that the hub presents to the broker for the site")
	flags.StringArrayVar(&f.Keys, "key", nil, "`FILE` with the private key; one for each --certificate")
}

// Given reports whether either flag was used.
func (f *Files) Given() bool { return len(f.Certificates)+len(f.Keys) > 0 }

// Read reads at least one identity, if the hub has a broker to present it to.
func (f *Files) Read(cmd *cobra.Command, cfg *engine.Config) (all []siteidentity.Identity, err error) {
	switch {
	case !f.Given():
		return nil, cli.UsageError(cmd, errors.New("expected --certificate FILE and --key FILE"))
	case len(f.Certificates) != len(f.Keys):
		return nil, cli.UsageError(cmd, errors.New("expected one --key for each --certificate, in the same order"))
	}
	for i, certificate := range f.Certificates {
		id, err := siteidentity.Read(certificate, f.Keys[i], time.Now())
		if err != nil {
			return nil, err
		}
		all = siteidentity.Put(all, id)
	}
	if !slices.ContainsFunc(cfg.Upstreams, siteidentity.AppliesTo) {
		return nil, errors.New(`this hub has no broker to present the certificate to: it needs an [[upstream]] table with TLS and without certificate or identities, as "sheaf init --broker mqtts://NAME" writes`)
	}
	return all, nil
}

// WriteCount says how many identities a site has, and what that means for its devices.
func WriteCount(w io.Writer, h siteidentity.Holder, n int) {
	switch site := h.Site; {
	case n == 0:
		fmt.Fprintf(w, "%s has no identity at the broker.\n", site)
	case n == 1 && h.IsStrict:
		fmt.Fprintf(w,
			"%s has one identity at the broker, whose key this hub holds. Only the device that presents this certificate can use it.\n",
			site)
	case n == 1:
		fmt.Fprintf(w, "%s has one identity at the broker, whose key this hub holds. Any device at the site can use it, without TLS.\n",
			site)
		if !h.Expires.IsZero() {
			fmt.Fprintln(w, "If the site joins with --tls, only the device that presents this certificate can.")
		}
	default:
		fmt.Fprintf(w, "%s has %d identities at the broker, whose keys this hub holds.\n"+
			"Each device must select one with its own certificate, so the site needs \"sheaf join --tls\".\n", site, n)
	}
}
