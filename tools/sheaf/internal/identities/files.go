// Package identities reads and describes the client certificates that a hub presents to a broker for its sites.
package identities

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/engine"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/cli"
)

// Files holds the flags --certificate, --key and --device, which "sheaf invite" has too.
type Files struct {
	Certificates, Keys []string
	Devices            cli.PrefixList
}

// AddFlags defines the flags.
func (f *Files) AddFlags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.Certificates, "certificate", nil,
		"`FILE` with a client certificate that the hub presents to the broker for the site")
	flags.StringArrayVar(&f.Keys, "key", nil, "`FILE` with the private key; one for each --certificate")
	flags.Var(&f.Devices, "device",
		"let the host at this `ADDRESS` or prefix of the site use its only identity; may be repeated")
}

// Given reports whether any of the flags was used.
func (f *Files) Given() bool { return len(f.Certificates)+len(f.Keys)+len(f.Devices) > 0 }

// Read reads at least one identity, if the hub has a broker to present it to.
func (f *Files) Read(cmd *cobra.Command, cfg *engine.Config) (all []siteidentity.Identity, err error) {
	switch {
	case len(f.Certificates)+len(f.Keys) == 0:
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
func WriteCount(w io.Writer, shell advice.Shell, h siteidentity.Holder, all []siteidentity.Identity) {
	n := len(all)
	switch site := h.Site; {
	case n == 0:
		fmt.Fprintf(w, "%s has no identity at the broker.\n", site)
	case n == 1 && h.IsStrict:
		fmt.Fprintf(w,
			"%s has one identity at the broker, whose key this hub holds. Only the device that presents this certificate can use it.\n",
			site)
	case n == 1:
		fmt.Fprintf(w, "%s has one identity at the broker, whose key this hub holds.\n", site)
		fmt.Fprintf(w, "Without TLS, it can be used by %s.\n", DescribeUsers(all[0].Users))
		if users := all[0].Users; users != nil && len(users.Devices) == 0 {
			fmt.Fprintf(w, "To let a device on another host use it, run: %s\n",
				shell.Here("sudo sheaf identity allow", site, "ADDRESS"))
		}
		if !h.Expires.IsZero() {
			fmt.Fprintln(w, "If the site joins with --tls, only the device that presents this certificate can.")
		}
	default:
		fmt.Fprintf(w, "%s has %d identities at the broker, whose keys this hub holds.\n"+
			"Each device must select one with its own certificate, so the site needs \"sheaf join --tls\".\n", site, n)
	}
}

// DescribeUsers names the clients that can use a site's only identity without presenting its certificate.
func DescribeUsers(users *siteidentity.Users) string {
	if users == nil {
		return "every host of the site"
	}
	names := []string{"the gateway's host"}
	for _, p := range users.Devices {
		if p.IsSingleIP() {
			names = append(names, p.Addr().String())
		} else {
			names = append(names, p.String())
		}
	}
	return strings.Join(names, ", ")
}
