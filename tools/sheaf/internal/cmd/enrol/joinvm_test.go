//go:build linux && !slim

package enrol

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"sheaf/engine/fleet/enrol"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

func TestJoinAddsGuests(t *testing.T) {
	const (
		lan      = "10.2.0.0/24"
		two      = "10.1.7.0/24,10.1.8.0/24"
		ownTable = "[vm]\naddress = '10.1.8.254/24'\ndns = []\n"
		ownPort  = "[[vm.port]]\nname = 'a'\nat = 'stream:a'\naddress = '10.1.8.2'\n"
	)
	site := fmt.Sprintf("key = 'key'\n[tun]\naddress = '10.99.0.2/32'\n[[peer]]\nname = 'hub'\nfingerprint = %q\nendpoint = '127.0.0.1:1'\nallowed = '10.5.0.0/24'\n", tunnel.Fingerprint{1})
	for name, c := range map[string]struct{ flags, subnets, table, want string }{
		"beside a LAN":           {"--vm", lan + ",10.1.7.0/24", "", "[10.1.7.1/24] [127.0.0.1:53] forwards [10.2.0.0/24]"},
		"both IP versions":       {"--vm", "10.1.7.0/24,fd01::/48", "", "[10.1.7.1/24 fd01::1/64]"},
		"no subnet":              {"--vm", "", "", "peer add-subnet plant PREFIX"},
		"only a LAN":             {"--vm", lan, "", "the hub has only 10.2.0.0/24"},
		"ambiguous":              {"--vm", two, "", "--vm=10.1.7.0/24"},
		"named":                  {"--vm=10.1.8.0/24", two, "", "[10.1.8.1/24]"},
		"named after a space":    {"--vm 10.1.8.0/24", two, "", "[10.1.8.1/24]"},
		"a part of a subnet":     {"--vm=10.2.7.0/24", "10.2.0.0/16", "", "[10.2.7.1/24] [127.0.0.1:53] forwards [10.2.0.0/16]"},
		"the LAN is named":       {"--vm=" + lan, lan, "", "overlaps a network of this host"},
		"unknown to the hub":     {"--vm=10.1.0.0/16", two, "", "peer add-subnet plant 10.1.0.0/16"},
		"the smallest":           {"--vm", "10.1.7.0/30", "", "[10.1.7.1/30]"},
		"too small":              {"--vm", "10.1.7.0/31", "", "no room for guests"},
		"the hub's own subnet":   {"--vm", "10.5.0.0/24", "", "inside the guest network"},
		"the operator's table":   {"--vm", two, ownTable, "[10.1.8.254/24] []"},
		"renumbered":             {"--vm", "10.1.7.0/24", ownTable, "[10.1.7.1/24] []"},
		"a port's fixed address": {"--vm", "10.1.7.0/24", ownTable + ownPort, "10.1.8.2 is outside"},
	} {
		t.Run(name, func(t *testing.T) {
			var join joinCommand
			join.host = newTestHost(t).Host
			before := site + c.table
			join.config = clitest.TempFile(t, "sheaf.toml", []byte(before))
			flags := pflag.NewFlagSet("join", pflag.ContinueOnError)
			join.vm.addTo(flags)
			clitest.Must(t, flags.Parse(strings.Fields(c.flags+" TOKEN")))
			if args := join.vm.takeNetworks(flags.Args()); len(args) != 1 {
				t.Errorf("the token is %q", args)
			}
			var grant enrol.Grant
			grant.Name = "plant"
			if c.subnets != "" {
				clitest.Must(t, (*cli.PrefixList)(&grant.Subnets).Set(c.subnets))
			}
			table, err := join.addGuests(io.Discard, &grant)
			got := fmt.Sprint(err)
			if err == nil {
				got = fmt.Sprint(table.Address, table.DNS, " forwards ", join.withoutGuests(grant.Subnets))
			}
			clitest.WantWords(t, got, c.want)
			kept := join.config
			if join.changed {
				kept += ".previous"
			}
			if clitest.ReadText(t, kept) != before {
				t.Errorf("%s does not have the previous text", kept)
			}
		})
	}
}
